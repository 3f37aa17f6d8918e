use crate::store::Store;

#[test]
fn a_timeline_pages_through_its_feeds_and_counts_unread_entries() {
    let store = Store::new();
    store.play(
        r#"
> timeline follow home b a b
2
> timeline following home
a
b
> feed add a one
1
> feed add b two
1
> timeline unread home
2
> timeline marker home
! 3 kvs: timeline "home" has no read marker
"#,
    );
    let first = store.kvs("timeline page home --limit 1");
    let (cursor, entry) = first.text().split_once('\t').unwrap();
    assert!(entry.starts_with("b\t1\t") && entry.ends_with("\ttwo\n"), "{entry}");
    let rest = store.run(["timeline", "merge", "a", "b", "--cursor", cursor, "--json"]).json();
    assert_eq!((rest.len(), &rest[0]["feed"], &rest[0]["value"]), (1, &"a".into(), &"one".into()));
    assert_eq!(store.kvs("timeline mark home nonsense").code, 2);
    store.play(&format!(
        r#"
> timeline mark home {cursor}
> timeline mark home --all --json
{{"moved":false}}
> timeline marker home
{cursor}
> timeline unread home
0
> timeline unfollow home a b c
2
> timeline page home
"#
    ));
}

//! Salted hashes: their rules and their format.

use kvs::internal::binary;

use super::*;

async fn set_user(users: &Users, kvs: &Kvs, name: &str, rules: &str) -> Result<(), ChangeError> {
    let rules = Vec::from_iter(rules.split(' ').map(Vec::from));
    users.set(kvs, name.as_bytes(), &rules, CATALOG).await
}

fn hashes(users: &Users, name: &str) -> Vec<String> {
    users.get(name.as_bytes()).unwrap().password_hashes()
}

#[tokio::test]
async fn a_plain_password_is_salted_once() {
    let (users, kvs) = (Users::from(Passwords::default()), Kvs::memory());
    set_user(&users, &kvs, "one", "on >pw").await.unwrap();
    set_user(&users, &kvs, "other", &format!("on #{PW}")).await.unwrap();
    assert_eq!(hashes(&users, "other"), [PW]);
    set_user(&users, &kvs, "other", ">pw").await.unwrap();
    let salted = hashes(&users, "one");
    assert!(salted[0].starts_with("pbkdf2:") && salted != hashes(&users, "other"), "{salted:?}");
    let stored = users.list().encode().unwrap();
    assert!(!stored.windows(32).any(|bytes| bytes == Digest::of(b"pw").0));
    assert!(users.authenticate(b"one", b"pw").is_some());

    for rules in [">pw >pw", "reset on >pw", &format!("#{PW}"), &format!("#{}", salted[0])] {
        // A node that has never seen the password.
        let users = Users::from(Passwords::default());
        set_user(&users, &kvs, "one", rules).await.unwrap();
        assert_eq!(hashes(&users, "one"), salted, "{rules}");
    }
    let too_many = set_user(&users, &kvs, "one", &[">pw"; 33].join(" ")).await;
    assert!(matches!(too_many, Err(ChangeError::TooManyPasswords)));
}

#[test]
fn every_form_of_a_password_removes_its_salted_hash() {
    for rule in ["<pw".to_owned(), format!("!{PW}"), format!("!{SALTED_PW}")] {
        assert!(user(&format!("#{SALTED_PW} {rule}")).passwords.is_empty(), "{rule}");
    }
    assert!(user(&format!("#{PW} #{SALTED_PW} <pw")).passwords.is_empty());
    let costly = SALTED_PW.replace(":3:", ":2000001:");
    for rules in [format!("#{SALTED_PW} <other"), format!("#{costly}"), format!("#{SALTED_PW}0")] {
        assert!(set(&mut UserList::default(), "app", &rules).is_err(), "{rules}");
    }
}

#[test]
fn the_format_of_salted_hashes_is_stable() {
    let user = [2, 0, 1, 1, b'a', 0, 7, 1, 0, 0, 0, 0, 0, 0, 0, 0];
    let hash = Vec::from_iter(
        (SALTED_PW.len() - 64..SALTED_PW.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&SALTED_PW[at..at + 2], 16).unwrap()),
    );
    let bytes = [&user[..], &[2, 1, 3], &[7; 16], &hash, &[0], &[0xab; 32]].concat();
    let mut list = UserList::decode(&bytes).unwrap();
    assert_eq!(list.users["a"].password_hashes(), [SALTED_PW, &"ab".repeat(32)]);
    assert_eq!(list.encode().unwrap(), bytes);
    assert!((0..bytes.len()).all(|length| UserList::decode(&bytes[..length]).is_err()));

    // A user travels with its transactions without its salted hashes, and a list that has none is stored as version 1.
    let forwarded = binary::append(&*list.users["a"], vec![1, 0, 1]).unwrap();
    set(&mut list, "a", "<pw").unwrap();
    assert_eq!(list.encode().unwrap(), forwarded);
}

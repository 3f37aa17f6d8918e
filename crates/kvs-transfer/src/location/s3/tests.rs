//! Tests the settings, and the client against a [mock server](super::mock) with faults.

use std::future::pending;
use std::net::SocketAddr;

use futures_util::future::join_all;
use object_store::aws::AmazonS3ConfigKey as Setting;
use tempfile::NamedTempFile;
use tokio::net::TcpSocket;

use super::mock::{Fault, Mock, Operation};
use super::*;

const KEYS: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "hunter2")];
/// A retry window that no test exhausts.
const PATIENT: Duration = Duration::from_secs(120);
/// The faults after which a request must be repeated.
const TRANSIENT: [Fault; 6] = [
    Fault::Error(503, "SlowDown"),
    Fault::Error(500, "InternalError"),
    Fault::Error(502, ""),
    Fault::Error(429, ""),
    Fault::Error(503, "ServiceUnavailable"),
    Fault::Error(408, ""),
];

/// Returns a client that retries for `window`, with short pauses. `timeout` is its `AWS_TIMEOUT`.
fn client(server: SocketAddr, timeout: &str, window: Duration) -> Bucket {
    let args = S3Options { endpoint: Some(format!("http://{server}")), ..S3Options::default() };
    let variables = owned(&[KEYS[0], KEYS[1], ("AWS_TIMEOUT", timeout)]);
    let retries = Retries::new(Duration::from_micros(100), window);
    Bucket::new("bucket", configure(&args, &S3Overrides::default(), variables), retries).unwrap()
}

fn patient(server: &Mock) -> Bucket {
    client(server.address, "1h", PATIENT)
}

/// Uploads `size` bytes, and returns the error's text.
async fn upload(bucket: Bucket, size: u64, stop: impl Future<Output = ()>) -> Result<(), String> {
    let file = NamedTempFile::new().unwrap();
    file.as_file().write_all_at(b"end", size - 3).unwrap();
    let archive = Payload::open(file.path(), None).await.unwrap();
    bucket.upload(archive, "a.zip", stop).await.map_err(|error| error.to_string())
}

/// Uploads one small part and completes the upload.
async fn complete(bucket: Bucket) -> Result<(), String> {
    let key = Key::from("a.zip");
    let mut upload = bucket.client.put_multipart(&key).await.unwrap();
    upload.put_part("new".into()).await.unwrap();
    bucket.complete(&mut upload, &key, 3).await.map_err(|error| error.to_string())
}

async fn download(bucket: Bucket) -> io::Result<Vec<u8>> {
    let file = NamedTempFile::new().unwrap();
    bucket.download("a.zip", file.reopen().unwrap(), false).await?;
    std::fs::read(file.path())
}

async fn list(bucket: Bucket) -> io::Result<Vec<String>> {
    Ok(bucket.list("kvs").await?.into_iter().map(|entry| entry.name).collect())
}

#[tokio::test]
async fn every_operation_outlasts_an_outage() {
    let server = Mock::start(|_, earlier| TRANSIENT.get(earlier).copied()).await;
    upload(patient(&server), PART_BYTES + 3, pending()).await.unwrap();
    let large = download(patient(&server)).await.unwrap();
    assert!(large.len() as u64 == PART_BYTES + 3 && large.ends_with(b"\0end"));
    upload(patient(&server), 3, pending()).await.unwrap();
    assert_eq!(download(patient(&server)).await.unwrap(), b"end");
    server.with_store(|store| store.keys = vec!["kvs/a.zip"]);
    assert_eq!(list(patient(&server)).await.unwrap(), ["a.zip"]);
    patient(&server).delete("", vec!["a.zip".to_owned()]).await.unwrap();
    assert!(server.with_store(|store| store.object.is_none()));
}

#[tokio::test]
async fn broken_responses_and_disguised_errors_are_retried() {
    let server = Mock::start(|operation, earlier| match (operation, earlier) {
        (Operation::Get | Operation::List | Operation::Create, 0) => Some(Fault::BreakOff),
        (Operation::Part, 0) => Some(Fault::Error(400, "RequestTimeout")),
        (Operation::Complete | Operation::List, 0 | 1) => Some(Fault::Error(200, "InternalError")),
        _ => None,
    })
    .await;
    complete(patient(&server)).await.unwrap();
    assert_eq!(download(patient(&server)).await.unwrap(), b"new");
    server.with_store(|store| store.keys = vec!["kvs/a.zip"]);
    assert_eq!(list(patient(&server)).await.unwrap(), ["a.zip"]);
}

#[tokio::test]
async fn a_completion_may_outlast_the_timeout_while_whitespace_arrives() {
    let slow = Fault::KeepAlive(Duration::from_millis(600));
    let server = Mock::start(move |it, _| (it == Operation::Complete).then_some(slow)).await;
    complete(client(server.address, "300ms", PATIENT)).await.unwrap();
    assert_eq!(download(patient(&server)).await.unwrap(), b"new");
}

#[tokio::test]
async fn a_completion_whose_response_is_lost_succeeds() {
    let server =
        Mock::start(|it, n| (it == Operation::Complete && n == 0).then_some(Fault::BreakOff)).await;
    complete(patient(&server)).await.unwrap();
    assert_eq!(server.with_store(|store| store.count(Operation::Complete)), 2);
}

#[tokio::test]
async fn a_missing_upload_counts_as_complete_only_once_a_new_object_appears() {
    for status in [404, 200] {
        let missing = Fault::Error(status, "NoSuchUpload");
        let server = Mock::start(move |it, _| (it == Operation::Complete).then_some(missing)).await;
        server.with_store(|store| store.object = Some("old".into()));
        let error = complete(client(server.address, "1h", Duration::ZERO)).await.unwrap_err();
        assert!(error.contains("NoSuchUpload"), "{error}");

        let assemble_late = async {
            while server.with_store(|store| store.count(Operation::Head)) < 5 {
                sleep(Duration::from_millis(1)).await;
            }
            server.with_store(|store| store.complete());
        };
        tokio::join!(complete(patient(&server)), assemble_late).0.unwrap();
    }
}

#[tokio::test]
async fn a_permanent_error_is_reported_at_once_and_the_upload_is_aborted() {
    for (failing, status, code) in
        [(Operation::Part, 507, "StorageFull"), (Operation::Complete, 200, "InvalidPart")]
    {
        let server = Mock::start(move |operation, earlier| match operation {
            Operation::Abort => TRANSIENT.get(earlier).copied(),
            _ => (operation == failing).then_some(Fault::Error(status, code)),
        })
        .await;
        let error = upload(patient(&server), PART_BYTES + 3, pending()).await.unwrap_err();
        assert!(
            error.ends_with(&format!("{code}: Sorry.")) && !error.contains("hunter2"),
            "{error}"
        );
        server.with_store(|store| {
            assert!(store.count(failing) <= CONCURRENT_PARTS && !store.has_unfinished_upload());
        });
    }
}

#[tokio::test]
async fn a_server_that_is_down_or_silent_is_reported() {
    // This reserves a port without listening on it.
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let down = client(closed.local_addr().unwrap(), "1m", Duration::ZERO);
    let error = upload(down, 10, pending()).await.unwrap_err();
    assert!(error.contains("unreachable") && error.contains("gave up"), "{error}");
    let silent = Mock::start(|_, _| Some(Fault::Hang)).await;
    let error = upload(client(silent.address, "50ms", Duration::ZERO), 10, pending()).await;
    assert!(error.as_ref().unwrap_err().contains("timed out"), "{error:?}");
}

#[tokio::test]
async fn a_stopped_upload_is_aborted() {
    let server = Mock::start(|it, _| (it == Operation::Part).then_some(Fault::Hang)).await;
    let stopped = upload(patient(&server), 5 * PART_BYTES, server.hangs()).await;
    assert_eq!(stopped.unwrap_err(), "the backup was stopped");
    server.with_store(|store| {
        assert!(store.count(Operation::Part) <= CONCURRENT_PARTS && !store.has_unfinished_upload());
    });
}

#[tokio::test]
async fn an_upload_that_reads_back_damaged_fails_and_is_deleted() {
    let server = Mock::start(|it, _| (it == Operation::Get).then_some(Fault::Damage)).await;
    assert_eq!(upload(patient(&server), 3, pending()).await.unwrap_err(), ALTERED);
    assert!(server.with_store(|store| store.object.is_none()));
}

#[tokio::test]
async fn a_download_never_mixes_two_objects() {
    let server = Mock::start(|it, _| (it == Operation::Get).then_some(Fault::Replace)).await;
    server.with_store(|store| store.object = Some("old".into()));
    let error = download(patient(&server)).await.unwrap_err().to_string();
    assert!(error.contains("was replaced"), "{error}");
}

#[tokio::test]
async fn a_listing_skips_odd_keys() {
    let server = Mock::start(|_, _| None).await;
    let odd = [
        "kvs//",
        "kvs/../",
        "kvs/.",
        "kvs/a\tb",
        "kvs/&#x1;",
        "kvs/&#0;",
        "kvs/Icon&#13;",
        "kvs/a.zip ",
    ];
    let keys = [&["kvs/a.zip"][..], &odd, &["kvs/it&#39;s &amp; 100%"]].concat();
    server.with_store(|store| store.keys = keys);
    assert_eq!(list(patient(&server)).await.unwrap(), ["a.zip", "it's & 100%"]);
}

#[tokio::test]
async fn only_an_object_with_a_version_id_counts_as_versioned() {
    let server = Mock::start(|_, _| None).await;
    let bucket = patient(&server);
    assert!(!bucket.is_versioned("a.zip").await);
    for (id, expected) in [(None, false), (Some("null"), false), (Some("3HL4kq"), true)] {
        server.with_store(|store| (store.object, store.version_id) = (Some("zip".into()), id));
        assert_eq!(bucket.is_versioned("a.zip").await, expected, "{id:?}");
    }
}

#[tokio::test]
async fn a_locked_object_does_not_spare_the_others() {
    let server = Mock::start(|_, n| (n == 0).then_some(Fault::Error(403, "AccessDenied"))).await;
    let deleted = patient(&server).delete("kvs", vec!["a".to_owned(), "b".to_owned()]).await;
    assert_eq!(deleted.unwrap_err().kind(), ErrorKind::PermissionDenied);
    assert_eq!(server.with_store(|store| store.count(Operation::Delete)), 2);
}

#[tokio::test]
async fn a_bucket_with_object_lock_gets_checksums() {
    let server = Mock::start(|_, _| None).await;
    server.with_store(|store| store.is_locked = true);
    for size in [3, PART_BYTES + 3] {
        upload(patient(&server), size, pending()).await.unwrap();
        let stored = server.with_store(|store| store.object.clone()).unwrap();
        assert!(stored.len() as u64 == size && stored.ends_with(b"end"));
    }
    assert_eq!(server.with_store(|store| store.count(Operation::Abort)), 1);

    let bucket = patient(&server);
    bucket.delete("", vec!["a.zip".to_owned()]).await.unwrap();
    assert!(bucket.create("a", b"one".into()).await.unwrap());
    assert_eq!(bucket.has_conditional_put.get(), Some(&true));
    let puts = || server.with_store(|store| store.count(Operation::Put));
    let before = puts();
    assert!(!bucket.create("a", b"two".into()).await.unwrap());
    assert_eq!(puts(), before + 1, "only the first upload lacks a checksum");
}

#[tokio::test]
async fn a_replacement_says_whether_versions_are_kept() {
    let server = Mock::start(|_, _| None).await;
    for (n, id, is_kept) in [(0, None, false), (1, Some("null"), false), (2, Some("3HL4kq"), true)]
    {
        server.with_store(|store| (store.version_id, store.is_locked) = (id, is_kept));
        let bucket = patient(&server);
        assert_eq!(bucket.replace("a", vec![n]).await.unwrap(), is_kept);
        assert_eq!(bucket.read("a", 1).await.unwrap(), Some(vec![n]));
    }
}

#[tokio::test]
async fn a_full_bucket_is_recognized() {
    for (status, code) in [(507, "XMinioStorageFull"), (403, "QuotaExceeded")] {
        let full = Fault::Error(status, code);
        let server = Mock::start(move |it, _| (it == Operation::Put).then_some(full)).await;
        let error = patient(&server).create("a", Vec::new()).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::StorageFull, "{error}");
    }
}

#[tokio::test]
async fn reads_do_not_wait_for_each_other() {
    let server = Mock::start(|_, _| Some(Fault::Hang)).await;
    let bucket = patient(&server);
    let all_arrive = async {
        while server.with_store(|store| store.count(Operation::Get)) < 32 {
            server.hangs().await;
        }
    };
    tokio::select! {
        biased;
        () = all_arrive => {}
        reads = join_all((0..32).map(|_| bucket.read("a", 3))) => panic!("{reads:?}"),
    }
}

#[tokio::test]
async fn an_outage_stops_a_long_deletion() {
    let server = Mock::start(|_, _| Some(TRANSIENT[0])).await;
    let names = (0..1_000).map(|n| n.to_string()).collect();
    client(server.address, "1h", Duration::ZERO).delete("kvs", names).await.unwrap_err();
    assert!(server.with_store(|store| store.count(Operation::Delete)) <= CONCURRENT_DELETES);
}

#[tokio::test]
async fn a_segment_is_not_replaced_with_or_without_conditional_writes() {
    for (first_put, ignores_conditions, is_conditional) in [
        (None, false, true),
        (Some(Fault::Error(409, "ConditionalRequestConflict")), false, true),
        (Some(Fault::Error(501, "NotImplemented")), false, false),
        (None, true, false),
    ] {
        let server =
            Mock::start(move |it, n| first_put.filter(|_| (it, n) == (Operation::Put, 0))).await;
        server.with_store(|store| store.ignores_conditions = ignores_conditions);
        let bucket = patient(&server);
        assert_eq!(bucket.read("a", 3).await.unwrap(), None);
        assert!(bucket.create("a", b"one".into()).await.unwrap());
        assert_eq!(bucket.has_conditional_put.get(), Some(&is_conditional));
        assert!(!bucket.create("a", b"two".into()).await.unwrap());
        assert!(!patient(&server).create("a", b"two".into()).await.unwrap());
        assert_eq!(bucket.read("a", 3).await.unwrap().unwrap(), b"one");
        assert!(bucket.read("a", 2).await.unwrap_err().to_string().contains("exceeds 2 bytes"));
    }
}

#[tokio::test]
async fn a_missing_bucket_or_a_conflict_says_nothing_about_a_segment() {
    let server = Mock::start(|operation, _| match operation {
        Operation::Put => Some(Fault::Error(409, "InvalidBucketState")),
        _ => Some(Fault::Error(404, "NoSuchBucket")),
    })
    .await;
    let bucket = patient(&server);
    bucket.create("a", Vec::new()).await.unwrap_err();
    assert_eq!(bucket.read("a", 3).await.unwrap_err().kind(), ErrorKind::NotFound);
    assert_eq!(bucket.names_after("log", "1", None).await.unwrap_err().kind(), ErrorKind::NotFound);
}

#[tokio::test]
async fn a_listing_from_an_offset_has_only_later_names_in_the_directory() {
    let server = Mock::start(|_, _| None).await;
    server.with_store(|store| store.keys = vec!["log/1", "log/2", "log/3/4", "log/5"]);
    assert_eq!(patient(&server).names_after("log", "1", None).await.unwrap(), ["2", "5"]);
    assert_eq!(patient(&server).names_after("log", "1", Some("2")).await.unwrap(), ["2"]);
}

fn owned(variables: &[(&str, &str)]) -> Vec<(String, String)> {
    variables.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect()
}

/// Returns the endpoint that the settings select. No client is built.
fn endpoint(flag: Option<&str>, variables: &[(&str, &str)]) -> Result<Option<String>, String> {
    let args = S3Options { endpoint: flag.map(str::to_owned), ..S3Options::default() };
    Ok(configure(&args, &S3Overrides::default(), owned(variables))?
        .get_config_value(&Setting::S3Endpoint))
}

#[test]
fn credentials_are_required() {
    for variables in [&[][..], &KEYS[..1], &[KEYS[0], ("AWS_SECRET_ACCESS_KEY", "")]] {
        assert!(endpoint(None, variables).unwrap_err().contains("there are no credentials"));
    }
    assert_eq!(endpoint(None, &KEYS), Ok(None));
}

#[test]
fn the_flag_overrides_the_variable() {
    let variables = [KEYS[0], KEYS[1], ("AWS_ENDPOINT_URL", "http://127.0.0.1:1/")];
    assert_eq!(endpoint(None, &variables).unwrap().unwrap(), "http://127.0.0.1:1");
    let flag = "https://127.0.0.1:2";
    assert_eq!(endpoint(Some(flag), &variables).unwrap().unwrap(), flag);
}

#[test]
fn own_credentials_are_not_mixed_with_the_shared_ones() {
    let shared = [KEYS[0], KEYS[1], ("AWS_SESSION_TOKEN", "token"), ("AWS_REGION", "eu-west-1")];
    let settings = |overrides: &S3Overrides| {
        let builder = configure(&S3Options::default(), overrides, owned(&shared))?;
        let names =
            [Setting::AccessKeyId, Setting::SecretAccessKey, Setting::Token, Setting::Region];
        Ok::<_, String>(names.map(|it| builder.get_config_value(&it).unwrap_or_default()))
    };
    let mut own = S3Overrides { region: Some("us-east-2".to_owned()), credentials: None };
    assert_eq!(settings(&own).unwrap(), ["id", "hunter2", "token", "us-east-2"]);
    let key = |token: Option<&str>| S3Credentials {
        access_key_id: "reader".to_owned(),
        secret_access_key: "hunter3".into(),
        session_token: token.map(Into::into),
    };
    (own.region, own.credentials) = (None, Some(key(None)));
    assert_eq!(settings(&own).unwrap(), ["reader", "hunter3", "", "eu-west-1"]);
    own.credentials = Some(key(Some("own")));
    assert_eq!(settings(&own).unwrap(), ["reader", "hunter3", "own", "eu-west-1"]);
    assert!(!format!("{own:?}").contains("hunter3"));
    own.credentials = Some(key(Some("own\r")));
    assert!(settings(&own).unwrap_err().starts_with("the session token contains"));
}

#[test]
fn invalid_settings_are_refused_without_quoting_them() {
    for flag in ["", "127.0.0.1:1", "localhost:1", "http://a b", "http://id:hunter2@localhost"] {
        let problem = endpoint(Some(flag), &KEYS).unwrap_err();
        assert!(problem.contains("must have the form") && !problem.contains("hunter2"));
    }
    for variable in [("AWS_SESSION_TOKEN", "hunter2\n"), ("AWS_REGION", "eu west")] {
        let problem = endpoint(None, &[KEYS[0], KEYS[1], variable]).unwrap_err();
        assert!(problem.starts_with(variable.0) && !problem.contains("hunter2"));
    }
}

#[tokio::test]
async fn a_forbidden_listing_blames_the_credentials() {
    let server = Mock::start(|_, _| Some(Fault::Error(403, "AccessDenied"))).await;
    let error = list(patient(&server)).await.unwrap_err();
    assert!(error.to_string().starts_with("access is denied"), "{error}");
}

#[test]
fn parts_cover_the_file() {
    assert_eq!(parts(10, 4).collect::<Vec<_>>(), [0..4, 4..8, 8..10]);
    assert_eq!(parts(0, 4).count(), 0);
}

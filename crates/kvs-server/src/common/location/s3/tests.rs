//! Tests the settings, and the client against mock servers that are down, slow or full.

use std::future::pending;
use std::net::SocketAddr;
use std::sync::Mutex;

use axum::Router;
use axum::extract::Request;
use axum::http::{Method, StatusCode};
use kvs::env::Background;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::Notify;

use super::*;

const KEYS: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "hunter2")];

const FULL: &str =
    "<Error><Code>StorageFull</Code><Message>No space.</Message><Token>hunter2</Token></Error>";

/// A server that starts and aborts uploads, but stores no data.
struct Mock {
    address: SocketAddr,
    methods: Arc<Mutex<Vec<Method>>>,
    received_data: Arc<Notify>,
    _server: Background,
}

impl Mock {
    /// Starts a server that answers data with `status`, or never.
    async fn start(status: Option<StatusCode>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (methods, received_data) = (Arc::new(Mutex::new(Vec::new())), Arc::new(Notify::new()));
        let shared = (methods.clone(), received_data.clone());
        let router: Router = Router::new().fallback(move |request: Request| {
            let (methods, received_data) = shared.clone();
            async move {
                let method = request.method().clone();
                methods.lock().unwrap().push(method.clone());
                let _ = axum::body::to_bytes(request.into_body(), usize::MAX).await;
                if method != Method::PUT {
                    return (StatusCode::OK, "<Result><UploadId>1</UploadId></Result>");
                }
                received_data.notify_one();
                match status {
                    Some(status) => (status, FULL),
                    None => pending().await,
                }
            }
        });
        let _server = Background::run(async move { axum::serve(listener, router).await.unwrap() });
        Self { address, methods, received_data, _server }
    }

    fn count(&self, method: &Method) -> usize {
        self.methods.lock().unwrap().iter().filter(|it| *it == method).count()
    }
}

/// Uploads `size` bytes, which must fail, and returns the error.
async fn upload(
    server: SocketAddr,
    request_timeout: &str,
    size: u64,
    stop: impl Future<Output = ()>,
) -> String {
    let args = S3Args { s3_endpoint: Some(format!("http://{server}")), ..S3Args::default() };
    let variables = [KEYS[0], KEYS[1], ("AWS_TIMEOUT", request_timeout)];
    let bucket = Bucket::with_variables("bucket", &args, owned(&variables)).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len(size).unwrap();
    bucket.upload(file.path(), "a.zip", stop).await.unwrap_err().to_string()
}

#[tokio::test]
async fn a_server_that_is_down_or_slow_is_reported() {
    // This reserves a port without listening on it.
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let slow = Mock::start(None).await;
    let (down, slow) = tokio::join!(
        upload(closed.local_addr().unwrap(), "1m", 10, pending()),
        upload(slow.address, "50ms", 10, pending()),
    );
    assert!(down.contains("unreachable") && down.contains("after 3 retries"), "{down}");
    assert!(slow.contains("timed out"), "{slow}");
}

#[tokio::test]
async fn a_full_server_is_reported_and_the_upload_is_aborted() {
    let full = Mock::start(Some(StatusCode::INSUFFICIENT_STORAGE)).await;
    let error = upload(full.address, "1m", PART_BYTES + 1, pending()).await;
    assert!(error.ends_with("StorageFull: No space.") && !error.contains("hunter2"), "{error}");
    assert!(full.count(&Method::PUT) <= CONCURRENT_PARTS * (RETRIES_MAX + 1));
    assert_eq!((full.count(&Method::POST), full.count(&Method::DELETE)), (1, 1));
}

#[tokio::test]
async fn a_stopped_upload_is_aborted() {
    let slow = Mock::start(None).await;
    let error = upload(slow.address, "1h", 5 * PART_BYTES, slow.received_data.notified()).await;
    assert_eq!(error, "the backup was stopped");
    assert!(slow.count(&Method::PUT) <= CONCURRENT_PARTS);
    assert_eq!((slow.count(&Method::POST), slow.count(&Method::DELETE)), (1, 1));
}

fn owned(variables: &[(&str, &str)]) -> Vec<(String, String)> {
    variables.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect()
}

/// Returns the endpoint that the settings select. No client is built.
fn endpoint(flag: Option<&str>, variables: &[(&str, &str)]) -> Result<Option<String>, String> {
    let args = S3Args { s3_endpoint: flag.map(str::to_owned), ..S3Args::default() };
    Ok(configure(&args, owned(variables))?.get_config_value(&Setting::S3Endpoint))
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

#[test]
fn errors_keep_only_the_code_and_message_of_a_response() {
    let text = "403 Forbidden: <?xml?><Error><Code>Bad</Code><Message>No.</Message>\
                    <CanonicalRequest>token:hunter2</CanonicalRequest></Error>";
    assert_eq!(without_xml(text), "403 Forbidden: Bad: No.");
    assert_eq!(without_xml("connection refused"), "connection refused");
}

#[test]
fn a_forbidden_listing_blames_the_credentials() {
    let source = "Server returned non-2xx status code: 403 Forbidden: ".into();
    let error = explain(object_store::Error::Generic { store: "S3", source });
    assert!(error.to_string().starts_with("access is denied"), "{error}");
}

#[test]
fn parts_cover_the_file() {
    assert_eq!(parts(10, 4).collect::<Vec<_>>(), [0..4, 4..8, 8..10]);
    assert_eq!(parts(0, 4).count(), 0);
}

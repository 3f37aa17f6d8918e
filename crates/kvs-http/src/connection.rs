//! One HTTP connection. It times out only while the server waits for the client, never while a handler runs.

use std::convert::Infallible;
use std::io::{self, ErrorKind, IoSlice};
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes, HttpBody};
use axum::http::Request;
use headers::HeaderMapExt;
use http_body::{Frame, SizeHint};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use kvs_frontend::port::shutdown::stopped;
use metrics::counter;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{Notify, OwnedSemaphorePermit, watch};
use tokio::time::{Instant, Sleep, sleep, sleep_until, timeout, timeout_at};

use super::listener::Pool;

/// How long a client may take to send the head of its next request, to send a body, or to accept more of a response.
pub(super) const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);
/// A connection is not evicted until it has been idle this long: a request may be on its way.
const EVICTION_GRACE: Duration = Duration::from_secs(1);
/// How long the rest of a refused upload is read and discarded before the connection closes.
const LINGER_MAX: Duration = Duration::from_secs(5);
/// How long the reader of an event stream may accept nothing.
const STREAM_TIMEOUT: Duration = Duration::from_secs(10);
/// How long that reader may be behind while others wait for memory.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(1);
/// Size limit of a connection's buffers, and so of a request's line and headers. It fits the id of the largest timeline.
const BUFFER_BYTES_MAX: usize = 128 << 10;

/// The extension that marks a response as an event stream. It tells whether the streams are low on memory.
#[derive(Clone)]
pub(super) struct Streaming(pub(super) Arc<dyn Fn() -> bool + Send + Sync>);

/// The extension that describes a request's connection.
#[derive(Clone)]
pub(super) struct Peer {
    pub(super) address: SocketAddr,
    pool: Arc<Pool>,
}

impl Peer {
    /// Returns when a new client needs the connection's slot. A request that waits for its login then gives up.
    pub(super) async fn evicted(&self) {
        sleep(EVICTION_GRACE).await;
        self.pool.evicted().await;
    }
}

/// What responses change about their connection.
#[derive(Default)]
struct State {
    slot: Mutex<Option<OwnedSemaphorePermit>>,
    refused_upload: AtomicBool,
    /// An event stream is the last response of its connection.
    streaming: OnceLock<Streaming>,
}

impl State {
    fn start_streaming(&self, streaming: Streaming) {
        self.streaming.get_or_init(|| streaming);
        *self.slot.lock() = None;
    }
}

/// Serves requests until the client leaves, the connection times out or is evicted, or the server stops.
pub(super) async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    from: SocketAddr,
    router: Router,
    pool: Arc<Pool>,
    slot: Option<OwnedSemaphorePermit>,
    mut stop: watch::Receiver<bool>,
) {
    let activity = Activity::new();
    let state = Arc::new(State { slot: Mutex::new(slot), ..State::default() });
    let mut stream = TimedWrites {
        stream,
        activity: activity.clone(),
        state: state.clone(),
        blocked: None,
        backlog: None,
    };
    let router = TowerToHyperService::new(router);
    let service = service_fn(|mut request: Request<Incoming>| {
        request.extensions_mut().insert(Peer { address: from, pool: pool.clone() });
        let (has_body, state, pool) = (!request.body().is_end_stream(), &state, &pool);
        let (busy, response) = (activity.begin(), router.call(request));
        async move {
            let mut response = response.await?;
            let is_refused = has_body && !response.status().is_success();
            state.refused_upload.store(is_refused, Ordering::Relaxed);
            if let Some(streaming) = response.extensions_mut().remove() {
                state.start_streaming(streaming);
            }
            if pool.is_exhausted() {
                response.headers_mut().typed_insert(headers::Connection::close());
            }
            Ok::<_, Infallible>(response.map(|body| BusyBody { body, _busy: busy }))
        }
    });
    // With `writev`, hyper keeps a body's bytes instead of copying them, which `memory_budget` relies on.
    let mut connection = Box::pin(
        http1::Builder::new()
            .max_buf_size(BUFFER_BYTES_MAX)
            .writev(true)
            .serve_connection(TokioIo::new(&mut stream), service),
    );
    let mut expired = pin!(activity.expired(&pool));
    let mut is_stopping = false;
    loop {
        tokio::select! {
            biased;
            result = connection.as_mut() => {
                if let Err(error) = result {
                    tracing::debug!(target: "kvs::http::connection", %from, %error, "an HTTP connection failed");
                }
                break;
            }
            () = &mut expired => return,
            () = stopped(&mut stop), if !is_stopping => {
                // A stream would never finish. Its reader resumes at another node.
                if state.streaming.get().is_some() {
                    return;
                }
                is_stopping = true;
                connection.as_mut().graceful_shutdown();
            }
        }
    }
    drop(connection);
    // Closing with unread input resets the connection, and a client that is still sending would miss the response.
    if state.refused_upload.load(Ordering::Relaxed) && !is_stopping {
        let _ = timeout(LINGER_MAX, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await;
    }
}

/// Counts what keeps a connection from being idle: requests in progress, and output that is not sent yet.
struct Activity {
    /// The count, and the time at which it last fell.
    busy: Mutex<(usize, Instant)>,
    changed: Notify,
}

/// Keeps a connection busy until it is dropped.
struct Busy(Arc<Activity>);

impl Activity {
    fn new() -> Arc<Self> {
        Arc::new(Self { busy: Mutex::new((0, Instant::now())), changed: Notify::new() })
    }

    fn begin(self: &Arc<Self>) -> Busy {
        self.busy.lock().0 += 1;
        self.changed.notify_waiters();
        Busy(self.clone())
    }

    /// Returns when the connection is idle and has timed out or is evicted.
    ///
    /// It doesn't follow the requests of a connection that was recently active, so those set no timer and wake no task.
    async fn expired(&self, pool: &Pool) {
        loop {
            let changed = self.changed.notified();
            let (count, idle_since) = *self.busy.lock();
            if count > 0 {
                changed.await;
            } else if idle_since.elapsed() < EVICTION_GRACE {
                sleep_until(idle_since + EVICTION_GRACE).await;
            } else {
                tokio::select! {
                    biased;
                    () = changed => {}
                    _ = timeout_at(idle_since + CLIENT_TIMEOUT, pool.evicted()) => return,
                }
            }
        }
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        let mut busy = self.0.busy.lock();
        *busy = (busy.0 - 1, Instant::now());
        drop(busy);
        self.0.changed.notify_waiters();
    }
}

/// A response body that keeps its connection busy.
struct BusyBody {
    body: Body,
    _busy: Busy,
}

impl HttpBody for BusyBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A stream whose writes fail once the client has accepted nothing for [`CLIENT_TIMEOUT`], or sooner if it is the slow
/// reader of an event stream.
struct TimedWrites<S> {
    stream: S,
    activity: Arc<Activity>,
    state: Arc<State>,
    /// Set while a write waits for the client.
    blocked: Option<(Pin<Box<Sleep>>, Busy)>,
    /// Set from the first write of an event stream that waits, until all output is sent.
    backlog: Option<Pin<Box<Sleep>>>,
}

impl<S: Unpin> TimedWrites<S> {
    fn timed<T>(
        &mut self,
        cx: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut S>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if let Poll::Ready(result) = write(Pin::new(&mut self.stream), cx) {
            self.blocked = None;
            return Poll::Ready(result);
        }
        let is_streaming = self.state.streaming.get().is_some();
        let limit = if is_streaming { STREAM_TIMEOUT } else { CLIENT_TIMEOUT };
        let block = || (Box::pin(sleep(limit)), self.activity.begin());
        let (deadline, _) = self.blocked.get_or_insert_with(block);
        if deadline.as_mut().poll(cx).is_pending() {
            ready!(self.poll_backlog(cx));
        }
        if is_streaming {
            counter!("kvs_http_streams_dropped_total").increment(1);
        }
        Poll::Ready(Err(ErrorKind::TimedOut.into()))
    }

    /// Is ready once this is an event stream whose backlog holds memory that others need.
    fn poll_backlog(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(Streaming(is_low_on_memory)) = self.state.streaming.get() else {
            return Poll::Pending;
        };
        loop {
            let check = self.backlog.get_or_insert_with(|| Box::pin(sleep(BACKLOG_TIMEOUT)));
            ready!(check.as_mut().poll(cx));
            if is_low_on_memory() {
                return Poll::Ready(());
            }
            self.backlog = None;
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for TimedWrites<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for TimedWrites<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.timed(cx, |stream, cx| stream.poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.timed(cx, |stream, cx| stream.poll_write_vectored(cx, slices))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // hyper flushes only after it has written all of its output.
        let flushed = ready!(self.timed(cx, S::poll_flush));
        self.backlog = None;
        Poll::Ready(flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.timed(cx, S::poll_shutdown)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use axum::Extension;
    use axum::response::IntoResponse;
    use axum::routing::get;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
    use tokio::task::{JoinHandle, yield_now};

    use super::*;

    const LARGE_BYTES: usize = 10_000;

    fn stream(is_low_on_memory: bool) -> impl IntoResponse {
        (Extension(Streaming(Arc::new(move || is_low_on_memory))), vec![b'x'; LARGE_BYTES])
    }

    fn connect() -> (DuplexStream, JoinHandle<()>) {
        let router = Router::new()
            .route("/slow", get(|| sleep(CLIENT_TIMEOUT * 3)))
            .route("/stream", get(|| async { stream(false) }))
            .route("/stream-without-memory", get(|| async { stream(true) }))
            .route("/large", get(|| async { vec![b'x'; LARGE_BYTES] }));
        let (client, server) = duplex(1_000);
        let served = kvs::env::spawn(async move {
            let (_running, stop) = watch::channel(false);
            serve(server, ([127, 0, 0, 1], 1).into(), router, Arc::new(Pool::new(1)), None, stop)
                .await;
        });
        (client, served)
    }

    #[tokio::test(start_paused = true)]
    async fn requests_do_not_wake_the_idle_timer() {
        let (activity, pool, mut polls) = (Activity::new(), Pool::new(1), 0);
        let watched = activity.clone();
        let timer = kvs::env::spawn(async move {
            let mut expired = pin!(watched.expired(&pool));
            poll_fn(|cx| {
                polls += 1;
                expired.as_mut().poll(cx)
            })
            .await;
            polls
        });
        for _ in 0..100 {
            yield_now().await;
            let _busy = activity.begin();
            yield_now().await;
        }
        let began = Instant::now();
        assert!(timer.await.unwrap() < 10);
        assert_eq!(began.elapsed().as_secs(), CLIENT_TIMEOUT.as_secs());
    }

    #[tokio::test(start_paused = true)]
    async fn a_head_that_trickles_in_times_out() {
        let ((mut client, _served), began) = (connect(), Instant::now());
        while client.write_all(b"G").await.is_ok() {
            sleep(Duration::from_secs(1)).await;
        }
        assert!(began.elapsed().abs_diff(CLIENT_TIMEOUT).as_secs() <= 1, "{:?}", began.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_handler_is_not_cut_off() {
        let (mut client, _served) = connect();
        for _ in 0..2 {
            sleep(CLIENT_TIMEOUT * 9 / 10).await;
            client.write_all(b"GET /slow HTTP/1.1\r\n\r\n").await.unwrap();
            let mut response = Vec::new();
            while !response.ends_with(b"\r\n\r\n") {
                response.push(client.read_u8().await.unwrap());
            }
            assert!(response.starts_with(b"HTTP/1.1 200"));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_reader_is_served_and_a_stalled_one_is_not() {
        let request = b"GET /large HTTP/1.1\r\n\r\n";
        let (mut slow, _served) = connect();
        slow.write_all(request).await.unwrap();
        for _ in 0..LARGE_BYTES / 1_000 {
            sleep(CLIENT_TIMEOUT / 2).await;
            slow.read_exact(&mut [0; 1_000]).await.unwrap();
        }
        let (mut stalled, served) = connect();
        stalled.write_all(request).await.unwrap();
        timeout(CLIENT_TIMEOUT * 2, served).await.unwrap().unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_stream_is_dropped_sooner() {
        for (path, limit) in
            [("stream", STREAM_TIMEOUT), ("stream-without-memory", BACKLOG_TIMEOUT)]
        {
            let ((mut stalled, served), began) = (connect(), Instant::now());
            stalled.write_all(format!("GET /{path} HTTP/1.1\r\n\r\n").as_bytes()).await.unwrap();
            served.await.unwrap();
            assert_eq!(began.elapsed().as_secs(), limit.as_secs(), "{path}");
        }
    }
}

//! Turns page fetches into lazy streams. The public path is [`stream`](crate::stream).

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_core::Stream;

use crate::error::{DbaError, Result};
use crate::page::{Page, Row};
use crate::scan::Scan;

/// A stream returned by a store. It is boxed so that [`Dba`](crate::Dba) and the related traits stay object-safe.
pub type BoxStream<'a, T, E = DbaError> = Pin<Box<dyn Stream<Item = Result<T, E>> + Send + 'a>>;

/// A fetched page: its items, and the cursor of the next page if there is one.
pub type Fetched<P, C, E = DbaError> = Result<(P, Option<C>), E>;

/// A future that fetches a page.
pub type Fetch<'a, P, C, E = DbaError> =
    Pin<Box<dyn Future<Output = Fetched<P, C, E>> + Send + 'a>>;

/// Streams the items of consecutive pages. `fetch` gets the page at a cursor, starting with `first`.
///
/// The next page is fetched only when the previous one is used up. The stream ends after an error.
pub fn pages<'a, T, C, E>(
    first: C,
    mut fetch: impl FnMut(C) -> Fetch<'a, Vec<T>, C, E> + Send + 'a,
) -> BoxStream<'a, T, E>
where
    T: Send + 'a,
    C: Send + 'a,
    E: Send + 'a,
{
    lazy_pages(first, move |cursor| {
        let page = fetch(cursor);
        Box::pin(async move { page.await.map(|(items, next)| (items.into_iter().map(Ok), next)) })
    })
}

/// Like [`pages`], but each page is an iterator that produces its items on demand.
pub fn lazy_pages<'a, T, I, C, E>(
    first: C,
    fetch: impl FnMut(C) -> Fetch<'a, I, C, E> + Send + 'a,
) -> BoxStream<'a, T, E>
where
    T: 'a,
    I: Iterator<Item = Result<T, E>> + Send + 'a,
    C: Send + 'a,
    E: 'a,
{
    Box::pin(Pages { fetch, page: None, state: State::Next(first) })
}

/// Returns the rows of a page, and the scan for the next page.
pub(crate) fn rows_of(
    mut page: Page,
    scan: Scan,
) -> (impl Iterator<Item = Result<Row>> + Send, Option<Scan>) {
    let next = page.resume.take().map(|token| scan.resume(token));
    (page.read(|row| Ok(row.to_row())), next)
}

/// Calls `fetch` until it returns a non-empty page or the last page of `scan`. For sources that can return an empty
/// page with a resume token.
pub async fn filled<E, F>(scan: &Scan, fetch: impl Fn(Scan) -> F) -> Result<Page, E>
where
    F: Future<Output = Result<Page, E>>,
{
    let mut scan = scan.clone();
    loop {
        let page = fetch(scan.clone()).await?;
        match &page.resume {
            Some(token) if page.is_empty() => scan = scan.resume(token.clone()),
            _ => return Ok(page),
        }
    }
}

/// Returns a stream that yields only `error`.
pub fn failed<T: Send + 'static>(error: DbaError) -> BoxStream<'static, T> {
    pages(Some(error), |error| {
        Box::pin(std::future::ready(match error {
            Some(error) => Err(error),
            None => Ok((Vec::new(), None)),
        }))
    })
}

/// Returns the next item of a stream, or `None` at its end.
pub async fn next<T, E>(stream: &mut BoxStream<'_, T, E>) -> Option<Result<T, E>> {
    std::future::poll_fn(|cx| stream.as_mut().poll_next(cx)).await
}

struct Pages<'a, I, C, E, F> {
    fetch: F,
    page: Option<I>,
    state: State<'a, I, C, E>,
}

enum State<'a, I, C, E> {
    Next(C),
    Fetching(Fetch<'a, I, C, E>),
    Done,
}

// No field is structurally pinned, because the futures are boxed.
impl<I, C, E, F> Unpin for Pages<'_, I, C, E, F> {}

impl<'a, T, I, C, E, F> Stream for Pages<'a, I, C, E, F>
where
    I: Iterator<Item = Result<T, E>>,
    F: FnMut(C) -> Fetch<'a, I, C, E>,
{
    type Item = Result<T, E>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        loop {
            if let Some(item) = this.page.as_mut().and_then(Iterator::next) {
                if item.is_err() {
                    (this.page, this.state) = (None, State::Done);
                }
                return Poll::Ready(Some(item));
            }
            match std::mem::replace(&mut this.state, State::Done) {
                State::Done => return Poll::Ready(None),
                State::Next(cursor) => this.state = State::Fetching((this.fetch)(cursor)),
                State::Fetching(mut fetch) => match fetch.as_mut().poll(cx) {
                    Poll::Pending => {
                        this.state = State::Fetching(fetch);
                        return Poll::Pending;
                    }
                    Poll::Ready(Err(error)) => return Poll::Ready(Some(Err(error))),
                    Poll::Ready(Ok((items, next))) => {
                        this.page = Some(items);
                        this.state = next.map_or(State::Done, State::Next);
                    }
                },
            }
        }
    }
}

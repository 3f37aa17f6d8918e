//! The parameters of a stream, or of one view in a multiplexed stream.

use axum::http::Uri;
use kvs::live::{Source, Start};
use kvs_frontend::access::token::BoardView;

use super::views;
use crate::request::Parameters;
use crate::response::{ApiError, ApiResult};
use crate::route::Parameter;
use crate::tokens::{self, Scope};

/// What a request asks for.
#[derive(Clone)]
pub(super) struct Query {
    pub(super) feeds: Option<(Source, Start)>,
    pub(super) views: Vec<(views::Source, BoardView)>,
}

impl Query {
    /// Parses a request, and checks the names in it against its token or its user.
    pub(super) fn new(
        mut parameters: Parameters,
        id: Option<String>,
        scope: &Scope,
    ) -> Result<Self, ApiError> {
        parameters.database()?;
        let (feeds, timeline, views) = (
            parameters.take_all("feed"),
            parameters.take("timeline"),
            views::parse(&mut parameters)?,
        );
        feeds.iter().chain(&timeline).try_for_each(|name| scope.require(name))?;
        views.iter().try_for_each(|(source, view)| scope.require_view(&source.board, view))?;
        let id = id.or(parameters.take("last_event_id")).filter(|id| !id.is_empty());
        let feeds = match (feeds.is_empty(), timeline) {
            (false, None) => Some((Source::feeds(feeds), start(&mut parameters, id)?)),
            (true, Some(name)) => Some((Source::timeline(name), start(&mut parameters, id)?)),
            (true, None) if !views.is_empty() => None,
            (true, None) => {
                return Err(ApiError::bad_request(
                    "give feed, timeline, board, around, among or cohort",
                ));
            }
            (false, Some(_)) => return Err(ApiError::bad_request("give either feed or timeline")),
        };
        match parameters.names().find(|name| *name != tokens::PARAMETER) {
            Some(name) => Err(ApiError::bad_request(format!(
                "the parameter {name:?} doesn't apply to this kind of stream"
            ))),
            None => Ok(Self { feeds, views }),
        }
    }

    /// Like [`new`](Self::new), for the query string of one view in a multiplexed stream.
    pub(super) fn of_view(text: &str, scope: &Scope) -> ApiResult<Self> {
        let uri = Uri::try_from(format!("/?{text}")).ok().filter(|_| !text.contains('#'));
        let uri = uri.ok_or_else(|| {
            ApiError::bad_request("a view must be a URL-encoded query string of less than 64 KiB")
        })?;
        let parameters = Parameters::from_uri(&uri);
        if parameters.names().any(|it| it == Parameter::DATABASE.name || it == tokens::PARAMETER) {
            return Err(ApiError::bad_request(
                "db and token apply to all views; put them in the URL",
            ));
        }
        let query = Self::new(parameters, None, scope)?;
        if usize::from(query.feeds.is_some()) + query.views.len() > 1 {
            return Err(ApiError::bad_request(
                "a view follows either feeds, a timeline, or one part of one board",
            ));
        }
        Ok(query)
    }

    /// Returns this query, resumed after the event `id` if there is one.
    pub(super) fn after(mut self, id: Option<&str>) -> Self {
        if let (Some((_, start)), Some(Ok(id))) = (&mut self.feeds, id.map(str::parse)) {
            *start = Start::After(id);
        }
        self
    }
}

/// An id overrides `last`, because a browser reconnects with the same URL.
fn start(parameters: &mut Parameters, id: Option<String>) -> Result<Start, ApiError> {
    let last = parameters.parse("last")?;
    match id.map(|id| id.parse()) {
        None => Ok(last.map_or(Start::Now, Start::Newest)),
        Some(Ok(id)) => Ok(Start::After(id)),
        Some(Err(_)) => Err(ApiError::bad_request(
            "invalid Last-Event-ID; send the id of the last event unchanged, or none to start again",
        )),
    }
}

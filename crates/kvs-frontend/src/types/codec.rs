//! Converts the values and members of an entity to and from the text that front ends use.
//!
//! An entity holds strings, unless it stores the [`Shapes`] of another Rust type. Then values are read and written as JSON.
//! [`Codec::run`] assumes strings, and fetches the shapes only after the entity has refused that.

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::entities::Executor;
use kvs::{
    BoardError, BoxStream, CallOptions, DbaError, Feed, Leaderboard, LeaderboardError,
    OrderedBytes, Raw, Shapes, SortedSet, Value as _,
};
use serde_json::Value;

use super::limits;

type Result<T, E = DbaError> = std::result::Result<T, E>;

/// An entity, and the type of its values or members.
#[derive(Clone)]
pub struct Codec {
    /// Its handles are refused unless the entity has this codec's type.
    entities: Executor,
    name: Vec<u8>,
    options: CallOptions,
    /// `None` for strings.
    shapes: Option<Shapes>,
}

impl Codec {
    /// Creates a codec that assumes strings.
    pub fn new(entities: &Executor, name: impl Into<Vec<u8>>) -> Self {
        let options = CallOptions::default();
        Self { entities: entities.as_text(), name: name.into(), options, shapes: None }
    }

    /// Sets the options of all calls.
    pub fn with(self, options: CallOptions) -> Self {
        Self { options, ..self }
    }

    /// Returns the codec for the type that the entity has now. This takes one request.
    pub async fn load(&self) -> Result<Self> {
        let shapes = self.entities.shapes(&*self.name, &self.options).await?;
        let shapes = shapes.filter(|shapes| !shapes.is_text());
        let entities = match &shapes {
            Some(shapes) => self.entities.with_shapes(shapes),
            None => self.entities.as_text(),
        };
        Ok(Self { entities, shapes, ..self.clone() })
    }

    /// Runs `call` with this codec, and again with the [loaded](Self::load) one if the entity has another type.
    pub async fn run<T, E, F>(&self, call: impl Fn(Self) -> F) -> Result<T, E>
    where
        E: StoreError,
        F: Future<Output = Result<T, E>>,
    {
        match call(self.clone()).await {
            Err(error) if error.is_mismatch() => {}
            result => return result,
        }
        // Boxed to keep the usual future small.
        Box::pin(async { call(self.load().await?).await }).await
    }

    /// Like [`run`](Self::run), for a stream. Returns once the first item has been read.
    pub async fn stream<T: Send + 'static>(
        &self,
        open: impl Fn(Self) -> Result<BoxStream<'static, T>>,
    ) -> Result<BoxStream<'static, T>> {
        let start = |codec| {
            let items = open(codec);
            async move {
                let mut items = items?.fuse();
                let first = items.try_next().await?;
                Ok(stream::iter(first.map(Ok)).chain(items).boxed())
            }
        };
        self.run(start).await
    }

    /// Returns the executor whose handles have this codec's type.
    pub fn entities(&self) -> &Executor {
        &self.entities
    }

    pub fn name(&self) -> &[u8] {
        &self.name
    }

    pub fn options(&self) -> CallOptions {
        self.options.clone()
    }

    pub fn feed(&self) -> Feed<Raw> {
        self.entities.feed(&*self.name).with(self.options())
    }

    /// Encodes `text` as the feed's type, and runs `write` with the result.
    pub async fn write_entry<T, F>(
        &self,
        text: &str,
        write: impl Fn(Feed<Raw>, Raw) -> F,
    ) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let attempt = |codec: Codec| {
            let writing = codec.value(text).map(|value| write(codec.feed(), value));
            async move { writing?.await }
        };
        self.run(attempt).await.map_err(limits::for_string(text.len()))
    }

    pub fn leaderboard(&self) -> Leaderboard<OrderedBytes> {
        self.entities.leaderboard(&*self.name).with(self.options())
    }

    pub fn sorted(&self) -> SortedSet<OrderedBytes> {
        self.entities.sorted(&*self.name).with(self.options())
    }

    /// Encodes a value, in the newest schema version.
    pub fn value(&self, text: &str) -> Result<Raw> {
        let bytes = match &self.shapes {
            Some(shapes) => {
                self.convert(shapes, "values", text, |json| shapes.value_from_json(None, json))
            }
            None => text.to_owned().to_bytes(),
        };
        bytes.map(Raw)
    }

    /// Encodes a member.
    pub fn member(&self, text: &str) -> Result<OrderedBytes> {
        match &self.shapes {
            Some(shapes) => {
                self.convert(shapes, "members", text, |json| shapes.member_from_json(json))
            }
            None => OrderedBytes::new(text),
        }
    }

    /// Decodes a value.
    pub fn value_to_json(&self, bytes: &[u8]) -> Result<Value> {
        match &self.shapes {
            Some(shapes) => Ok(shapes.value_to_json(bytes)?.1),
            None => String::from_bytes(bytes).map(Value::String),
        }
    }

    /// Decodes a member.
    pub fn member_to_json(&self, member: &OrderedBytes) -> Result<Value> {
        match &self.shapes {
            Some(shapes) => shapes.member_to_json(member),
            None => member.decode().map(Value::String),
        }
    }

    /// Encodes `text` as JSON, or else as a string, so that a unit variant needs no quotes.
    fn convert<T>(
        &self,
        shapes: &Shapes,
        items: &str,
        text: &str,
        encode: impl Fn(&Value) -> Result<T>,
    ) -> Result<T> {
        let as_string = || encode(&text.into());
        let encoded = match crate::parse::json::read(text) {
            Ok(json) => encode(&json).or_else(|error| as_string().map_err(|_as_string| error)),
            Err(_) => as_string(),
        };
        encoded.map_err(|error| match error {
            DbaError::Encode { detail, .. } => DbaError::TypeMismatch {
                kind: "key".to_owned(),
                name: String::from_utf8_lossy(&self.name).into_owned(),
                problem: format!(
                    "holds {items} of type {shapes}, not strings; the input was read as JSON, but {detail}; nothing was \
                     changed"
                ),
            },
            error => error,
        })
    }
}

/// Returns a value or member as text: a string as it is, and anything else as JSON. [`Codec`] reads both back.
pub fn to_text(json: Value) -> String {
    match json {
        Value::String(text) => text,
        json => json.to_string(),
    }
}

/// An error that may wrap a [`DbaError`].
pub trait StoreError: From<DbaError> {
    /// Returns whether the call may succeed with another type.
    fn is_mismatch(&self) -> bool;
}

impl StoreError for DbaError {
    /// An idempotency key also looks reused if its first request stored a converted value.
    fn is_mismatch(&self) -> bool {
        matches!(self, Self::TypeMismatch { .. } | Self::CommandReused { .. })
    }
}

impl StoreError for LeaderboardError {
    fn is_mismatch(&self) -> bool {
        matches!(self, Self::Dba(error) if error.is_mismatch())
    }
}

impl StoreError for BoardError {
    fn is_mismatch(&self) -> bool {
        matches!(self, Self::Dba(error) if error.is_mismatch())
    }
}

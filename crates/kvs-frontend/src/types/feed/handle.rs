//! A feed with entries as text.

use kvs::entities::Executor;
use kvs::{CallOptions, DbaError, Feed, Raw};

use super::reply::Renderer;
use crate::types::codec::Codec;

type Result<T> = std::result::Result<T, DbaError>;

/// A feed of any entry type.
#[derive(Clone)]
pub struct FeedHandle {
    /// Passes entries in their stored encoding, without checking their type.
    pub raw: Feed<Raw>,
    codec: Codec,
}

impl FeedHandle {
    pub fn new(entities: &Executor, name: &[u8], options: CallOptions) -> Self {
        let raw = entities.feed(name).with(options.clone());
        Self { raw, codec: Codec::new(entities, name).with(options) }
    }

    /// Encodes `text` as the feed's type, and runs `write` with the result.
    pub async fn write<T, F>(&self, text: &str, write: impl Fn(Feed<Raw>, Raw) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        self.codec.write_entry(text, write).await
    }

    /// Runs `query`, and returns its result with the renderer for the entries in it. Strings take no second request.
    pub async fn read<T, F>(&self, query: impl Fn(Feed<Raw>) -> F) -> Result<(T, Renderer)>
    where
        F: Future<Output = Result<T>>,
    {
        let attempt = |codec: Codec| {
            let reading = query(codec.feed());
            async move { Ok::<_, DbaError>((reading.await?, Renderer::of(codec))) }
        };
        self.codec.run(attempt).await
    }

    /// Returns a handle that is refused unless the feed holds strings.
    pub fn of_strings(&self) -> Feed<Raw> {
        self.codec.feed()
    }

    /// Returns the renderer for the type that the feed has now. This takes one request.
    pub async fn renderer(&self) -> Result<Renderer> {
        self.codec.load().await.map(Renderer::of)
    }

    /// Prepares `renderer` for the next `value` of a stream, during which the feed may be created or get a newer type.
    pub async fn refresh(&self, renderer: &mut Renderer, value: &Raw) -> Result<()> {
        if !renderer.knows(value) {
            *renderer = self.renderer().await?;
        }
        Ok(())
    }
}

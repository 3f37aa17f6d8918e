//! Stores decoded values. `RESTORE` and the import share this code.

use kvs::entities::Executor;
use kvs::{CallOptions, Condition, DbaError, End, Expiry, ExpiryCondition, Raw};

use super::record::Element;

/// Adds the elements of one part to the key `name`, and then sets `expiry` unless it is [`Expiry::Never`].
pub(super) async fn write(
    entities: &Executor,
    name: &[u8],
    elements: Vec<Element>,
    expiry: Expiry,
) -> Result<(), DbaError> {
    let (mut list, mut set, mut hash, mut zset, mut stream) =
        (Vec::new(), Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for element in elements {
        match element {
            Element::String(value) => {
                let register = entities.register(name);
                return register.set_until(&Raw(value), Condition::Always, expiry).await.map(drop);
            }
            Element::List(element) => list.push(element),
            Element::Set(member) => set.push(member),
            Element::Hash(field, value) => hash.push((field, Raw(value))),
            Element::ZSet(member, score) => zset.push((member, score)),
            Element::Stream(item) => stream.push(item),
        }
    }
    if !list.is_empty() {
        entities.list::<Vec<u8>>(name).push_all(End::Back, list).await?;
    } else if !set.is_empty() {
        entities.set::<Vec<u8>>(name).add_all(set).await?;
    } else if !hash.is_empty() {
        entities.hash(name).put_all(hash).await?;
    } else if !zset.is_empty() {
        entities.zset::<Vec<u8>>(name).add_all(zset).await?;
    } else if !stream.is_empty() {
        entities.stream::<Vec<u8>>(name).restore(stream).await?;
    }
    if expiry != Expiry::Never {
        entities.expire(name, expiry, ExpiryCondition::Always, &CallOptions::default()).await?;
    }
    Ok(())
}

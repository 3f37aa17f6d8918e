//! The wire format of a command that belongs to a restore.
//!
//! ```text
//! ┌──────┬────────────────────────┬─────────────┐
//! │  05  │ the restore's id (u64) │ the message │
//! └──────┴────────────────────────┴─────────────┘
//! ```

const IN_RESTORE: u8 = 0x05;

/// Adds the id of the restore to a message, if it belongs to one.
pub(super) fn wrap(restore: Option<u64>, message: Vec<u8>) -> Vec<u8> {
    match restore {
        Some(id) => [&[IN_RESTORE][..], &id.to_be_bytes(), &message].concat(),
        None => message,
    }
}

/// The inverse of [`wrap`].
pub(super) fn split(message: &[u8]) -> (Option<u64>, &[u8]) {
    match message.strip_prefix(&[IN_RESTORE]).and_then(<[u8]>::split_first_chunk) {
        Some((id, message)) => (Some(u64::from_be_bytes(*id)), message),
        None => (None, message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_pinned() {
        let message = wrap(Some(258), vec![1, 0]);
        assert_eq!(message, [5, 0, 0, 0, 0, 0, 0, 1, 2, 1, 0]);
        assert_eq!(split(&message), (Some(258), &[1, 0][..]));
        assert_eq!(split(&wrap(None, vec![1, 0])), (None, &[1, 0][..]));
    }
}

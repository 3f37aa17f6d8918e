//! The frame format.
//!
//! ```text
//!  0        4      5        13     15
//! ┌────────┬──────┬────────┬──────┬───────────────────┐
//! │ length │ kind │ id     │ code │ body              │
//! │ u32    │ u8   │ u64    │ u16  │ length − 11 bytes │
//! └────────┴──────┴────────┴──────┴───────────────────┘
//! ```
//! Numbers are big-endian. `length` counts the bytes after it. The meaning of `id`, `code` and `body` depends on the
//! [`Kind`], and unused fields are zero. This format is the same in every protocol version, because the handshake that
//! negotiates the version uses frames itself.

use std::io;

use thiserror::Error;

/// The size of a frame header, in bytes.
pub const HEADER: usize = 15;
/// The maximum size of a frame body, in bytes.
pub const FRAME_MAX: usize = 32 << 20;
/// The maximum size of a frame body during the handshake, in bytes.
pub const HANDSHAKE_FRAME_MAX: usize = 4 << 10;
/// The `length` of a frame with an empty body.
const LENGTH_MIN: usize = HEADER - 4;

/// The type of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    /// Introduces the sender. The body is a [`Hello`](super::handshake::Hello).
    Hello = 1,
    /// The connecting side accepts the listener's hello.
    Accept = 2,
    /// The handshake failed. `code` is the cause and the body is a message. No frames follow.
    Refuse = 3,
    /// A request. The client chooses `id`, and `code` is the method.
    Request = 4,
    /// The response to the request `id`.
    Answer = 5,
    /// The request `id` was run and failed. `code` is the fault's, the body is text.
    Fault = 6,
    /// The request `id` was not run. The body is text.
    Decline = 7,
    /// A keep-alive.
    Ping = 8,
    /// The sender is shutting down. It finishes running requests and declines new ones.
    GoAway = 9,
}

impl Kind {
    fn from_byte(byte: u8) -> Result<Self, FrameError> {
        Ok(match byte {
            1 => Self::Hello,
            2 => Self::Accept,
            3 => Self::Refuse,
            4 => Self::Request,
            5 => Self::Answer,
            6 => Self::Fault,
            7 => Self::Decline,
            8 => Self::Ping,
            9 => Self::GoAway,
            _ => return Err(FrameError::Kind(byte)),
        })
    }
}

/// One frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The frame's type.
    pub kind: Kind,
    /// The request it belongs to.
    pub id: u64,
    /// The method of a request, the code of a fault or refusal.
    pub code: u16,
    /// The payload.
    pub body: Vec<u8>,
}

impl Frame {
    /// Creates a frame with no id, code or body.
    pub fn bare(kind: Kind) -> Self {
        Self { kind, id: 0, code: 0, body: Vec::new() }
    }

    /// Returns the frame's size on the wire, in bytes.
    pub fn wire_len(&self) -> usize {
        HEADER + self.body.len()
    }

    /// Appends the header to `out`.
    pub fn encode_header(&self, out: &mut Vec<u8>) {
        let length = u32::try_from(LENGTH_MIN + self.body.len()).unwrap_or(u32::MAX);
        out.extend_from_slice(&length.to_be_bytes());
        out.push(self.kind as u8);
        out.extend_from_slice(&self.id.to_be_bytes());
        out.extend_from_slice(&self.code.to_be_bytes());
    }

    /// Appends the frame to `out`. The body must not exceed [`FRAME_MAX`], or decoders reject it.
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.encode_header(out);
        out.extend_from_slice(&self.body);
    }
}

/// The peer sent an invalid or unexpected frame. The connection is unusable.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FrameError {
    /// The length is out of range.
    #[error("invalid frame length {length}: expected {LENGTH_MIN} to {limit} bytes")]
    Length {
        /// The announced length.
        length: usize,
        /// The limit.
        limit: usize,
    },
    /// The kind is unknown.
    #[error("unknown frame kind {0}")]
    Kind(u8),
    /// The kind is not allowed at this point.
    #[error("unexpected frame of kind {0:?}")]
    Unexpected(Kind),
    /// The stream ended in the middle of a frame.
    #[error("the connection was closed in the middle of a frame")]
    Truncated,
    /// Nothing arrived for the keep-alive time.
    #[error("the peer was silent for {0} ms")]
    Silent(u128),
    /// The stream failed.
    #[error("read failed: {0}")]
    Io(#[from] io::Error),
}

/// An incremental frame decoder.
///
/// It allocates memory as bytes arrive, not for the announced length.
#[derive(Debug)]
pub struct Decoder {
    limit: usize,
    header: [u8; HEADER],
    /// How much of `header` is filled.
    filled: usize,
    body: Vec<u8>,
}

impl Decoder {
    /// Creates a decoder that accepts bodies of up to `limit` bytes.
    pub fn new(limit: usize) -> Self {
        Self { limit, header: [0; HEADER], filled: 0, body: Vec::new() }
    }

    /// Sets the body size limit.
    pub fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
    }

    /// Returns whether no partial frame is buffered.
    pub fn is_between_frames(&self) -> bool {
        self.filled == 0
    }

    /// Consumes up to one frame from the front of `bytes`. Returns `None` if it consumed everything and needs more.
    /// After an error, the decoder is unusable.
    pub fn take(&mut self, bytes: &mut &[u8]) -> Result<Option<Frame>, FrameError> {
        self.take_header(bytes);
        if self.filled >= 4 {
            self.check_length()?;
        }
        if self.filled < HEADER {
            return Ok(None);
        }
        let [_, _, _, _, kind, i0, i1, i2, i3, i4, i5, i6, i7, c0, c1] = self.header;
        let kind = Kind::from_byte(kind)?;
        let missing = (self.length() - LENGTH_MIN).saturating_sub(self.body.len());
        let (taken, rest) = bytes.split_at(missing.min(bytes.len()));
        // Doubling, but never beyond what this frame can need.
        if self.body.capacity() - self.body.len() < taken.len() {
            self.body.reserve_exact(taken.len().max(self.body.len()).min(missing));
        }
        self.body.extend_from_slice(taken);
        *bytes = rest;
        if taken.len() < missing {
            return Ok(None);
        }
        self.filled = 0;
        Ok(Some(Frame {
            kind,
            id: u64::from_be_bytes([i0, i1, i2, i3, i4, i5, i6, i7]),
            code: u16::from_be_bytes([c0, c1]),
            body: std::mem::take(&mut self.body),
        }))
    }

    fn take_header(&mut self, bytes: &mut &[u8]) {
        let empty = self.header.get_mut(self.filled..).unwrap_or_default();
        let (taken, rest) = bytes.split_at(empty.len().min(bytes.len()));
        for (to, from) in empty.iter_mut().zip(taken) {
            *to = *from;
        }
        self.filled += taken.len();
        *bytes = rest;
    }

    fn length(&self) -> usize {
        let [a, b, c, d, ..] = self.header;
        usize::try_from(u32::from_be_bytes([a, b, c, d])).unwrap_or(usize::MAX)
    }

    fn check_length(&self) -> Result<(), FrameError> {
        let (length, limit) = (self.length(), LENGTH_MIN + self.limit);
        if (LENGTH_MIN..=limit).contains(&length) {
            return Ok(());
        }
        Err(FrameError::Length { length, limit })
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn frames() -> impl Strategy<Value = Vec<Frame>> {
        let body = prop_oneof![vec(any::<u8>(), 0..40), vec(any::<u8>(), 0..5000)];
        let frame =
            (1..=9u8, any::<u64>(), any::<u16>(), body).prop_map(|(kind, id, code, body)| Frame {
                kind: Kind::from_byte(kind).unwrap(),
                id,
                code,
                body,
            });
        vec(frame, 0..8)
    }

    fn decode(decoder: &mut Decoder, mut bytes: &[u8], frames: &mut Vec<Frame>) {
        while let Some(frame) = decoder.take(&mut bytes).unwrap() {
            frames.push(frame);
        }
        assert!(bytes.is_empty());
    }

    proptest! {
        #[test]
        fn pieces_of_any_size_give_the_same_frames(frames in frames(), pieces in vec(1..700usize, 1..20)) {
            let mut bytes = Vec::new();
            for frame in &frames {
                let before = bytes.len();
                frame.encode(&mut bytes);
                prop_assert_eq!(bytes.len() - before, frame.wire_len());
            }
            let (mut decoder, mut found, mut rest) = (Decoder::new(FRAME_MAX), Vec::new(), &bytes[..]);
            for size in pieces.iter().cycle() {
                let (piece, after) = rest.split_at((*size).min(rest.len()));
                decode(&mut decoder, piece, &mut found);
                rest = after;
                if rest.is_empty() {
                    break;
                }
            }
            prop_assert_eq!(found, frames);
            prop_assert!(decoder.is_between_frames());
        }

        #[test]
        fn half_a_frame_is_no_frame(frame in frames().prop_filter_map("one", |mut f| f.pop()), cut in any::<prop::sample::Index>()) {
            let mut bytes = Vec::new();
            frame.encode(&mut bytes);
            let mut half = &bytes[..cut.index(bytes.len())];
            let started = !half.is_empty();
            let mut decoder = Decoder::new(FRAME_MAX);
            prop_assert!(decoder.take(&mut half).unwrap().is_none());
            prop_assert_eq!(decoder.is_between_frames(), !started);
        }
    }

    #[test]
    fn lengths_are_checked_before_anything_else_is_read() {
        for (length, fits) in
            [(0u32, false), (10, false), (11, true), (111, true), (112, false), (u32::MAX, false)]
        {
            let mut decoder = Decoder::new(100);
            let taken = decoder.take(&mut &length.to_be_bytes()[..]);
            assert_eq!(taken.is_ok(), fits, "{length}");
            assert_eq!(decoder.body.capacity(), 0);
        }
    }

    #[test]
    fn an_announced_length_takes_no_memory() {
        let frame = Frame { kind: Kind::Request, id: 1, code: 2, body: vec![7; FRAME_MAX] };
        let mut bytes = Vec::new();
        frame.encode(&mut bytes);
        let mut decoder = Decoder::new(FRAME_MAX);
        let mut held = 0;
        for piece in bytes[..1 << 20].chunks(1000) {
            assert!(decoder.take(&mut &piece[..]).unwrap().is_none());
            held += piece.len();
            assert!(decoder.body.capacity() <= 2 * held);
        }
        let mut rest = &bytes[1 << 20..];
        let whole = decoder.take(&mut rest).unwrap().unwrap();
        assert_eq!(whole, frame);
        assert!(whole.body.capacity() <= FRAME_MAX);
    }

    #[test]
    fn unknown_kinds_are_refused() {
        for kind in [0, 10, 255] {
            let mut bytes = Vec::new();
            Frame::bare(Kind::Ping).encode(&mut bytes);
            bytes[4] = kind;
            let error = Decoder::new(0).take(&mut &bytes[..]).unwrap_err();
            assert!(matches!(error, FrameError::Kind(found) if found == kind), "{error}");
        }
    }

    #[test]
    fn fuzz_any_bytes_are_frames_or_an_error() {
        bolero::check!().for_each(|input: &[u8]| {
            let (mut decoder, mut rest, mut again) = (Decoder::new(1 << 10), input, Vec::new());
            while let Ok(Some(frame)) = decoder.take(&mut rest) {
                assert!(frame.body.len() <= 1 << 10);
                frame.encode(&mut again);
            }
            assert!(input.starts_with(&again));
            assert!(decoder.body.capacity() <= input.len());
        });
    }
}

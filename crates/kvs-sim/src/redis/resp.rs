//! The client's side of RESP2, for strings without line breaks.

/// A command and its arguments.
pub(super) type Request = Vec<String>;

/// Splits `line` at its spaces.
pub(super) fn request(line: &str) -> Request {
    line.split(' ').map(str::to_owned).collect()
}

pub(super) fn encode(requests: &[Request]) -> String {
    let mut lines = Vec::new();
    for request in requests {
        lines.push(format!("*{}\r\n", request.len()));
        lines.extend(request.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())));
    }
    lines.concat()
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    /// A simple or bulk string.
    Text(String),
    Integer(i64),
    /// A null string or array.
    Null,
    Array(Vec<Reply>),
    Error(String),
}

impl Reply {
    /// Removes one reply from the start of `input`. Returns `None` if it is incomplete.
    pub(super) fn parse(input: &mut &[u8]) -> Option<Self> {
        let line = take_line(input)?;
        let (kind, rest) = line.split_at_checked(1).unwrap_or_default();
        Some(match (kind, rest.parse::<i64>()) {
            ("+", _) => Self::Text(rest.to_owned()),
            ("-", _) => Self::Error(rest.to_owned()),
            (":", Ok(number)) => Self::Integer(number),
            ("$" | "*", Ok(-1)) => Self::Null,
            ("$", Ok(_)) => Self::Text(take_line(input)?),
            ("*", Ok(length)) => {
                Self::Array((0..length).map(|_| Self::parse(input)).collect::<Option<_>>()?)
            }
            _ => Self::Error(format!("INVALID {line}")),
        })
    }

    /// Returns the first word of an error.
    pub(super) fn error_code(&self) -> Option<&str> {
        let Self::Error(text) = self else { return None };
        text.split(' ').next()
    }

    /// Returns the elements of an array. Any other reply has none.
    pub(crate) fn elements(&self) -> &[Self] {
        match self {
            Self::Array(elements) => elements,
            _ => &[],
        }
    }

    /// Returns an integer, or the value of a key that holds one. A missing key counts as 0.
    pub(crate) fn number(&self) -> Option<i64> {
        match self {
            Self::Text(digits) => digits.parse().ok(),
            Self::Integer(number) => Some(*number),
            Self::Null => Some(0),
            Self::Array(_) | Self::Error(_) => None,
        }
    }

    /// Returns the strings at any depth.
    pub(super) fn strings(&self) -> Vec<&str> {
        match self {
            Self::Text(text) => vec![text.as_str()],
            _ => self.elements().iter().flat_map(Self::strings).collect(),
        }
    }
}

fn take_line(input: &mut &[u8]) -> Option<String> {
    let length = input.windows(2).position(|pair| pair == b"\r\n")?;
    let line = input.split_off(..length + 2)?;
    Some(String::from_utf8_lossy(line.get(..length)?).into_owned())
}

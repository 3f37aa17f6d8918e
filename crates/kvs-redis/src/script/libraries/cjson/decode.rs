//! Parses JSON into a Lua value.

use mlua::{Error, Lua, Result, Value};

use super::{DEPTH_MAX, Settings, Switch};
use crate::script::stop;

pub(super) fn decode(lua: &Lua, json: &[u8], settings: &Settings) -> Result<Value> {
    let mut parser = Parser { lua, settings, json, offset: 0, start: 0 };
    let first = parser.token()?;
    let value = parser.value(first, 0)?;
    match parser.token()? {
        Token::End => Ok(value),
        other => Err(parser.unexpected("the end", &other)),
    }
}

enum Token {
    /// One of `{}[]:,`.
    Punctuation(u8),
    Scalar(Value),
    End,
    Invalid(&'static str),
}

impl Token {
    /// Returns the token's name in error messages.
    fn name(&self) -> &'static str {
        match self {
            Self::Punctuation(b'{') => "T_OBJ_BEGIN",
            Self::Punctuation(b'}') => "T_OBJ_END",
            Self::Punctuation(b'[') => "T_ARR_BEGIN",
            Self::Punctuation(b']') => "T_ARR_END",
            Self::Punctuation(b':') => "T_COLON",
            Self::Punctuation(_) => "T_COMMA",
            Self::Scalar(Value::String(_)) => "T_STRING",
            Self::Scalar(Value::Number(_)) => "T_NUMBER",
            Self::Scalar(Value::Boolean(_)) => "T_BOOLEAN",
            Self::Scalar(_) => "T_NULL",
            Self::End => "T_END",
            Self::Invalid(reason) => reason,
        }
    }
}

struct Parser<'a> {
    lua: &'a Lua,
    settings: &'a Settings,
    json: &'a [u8],
    /// The offset of the next byte.
    offset: usize,
    /// The offset of the last token, or of the error in it.
    start: usize,
}

impl<'a> Parser<'a> {
    /// Parses the value that begins with `first`.
    fn value(&mut self, first: Token, depth: i64) -> Result<Value> {
        let (close, what) = match first {
            Token::Scalar(value) => return Ok(value),
            Token::Punctuation(b'{') => (b'}', "comma or object end"),
            Token::Punctuation(b'[') => (b']', "comma or array end"),
            other => return Err(self.unexpected("value", &other)),
        };
        let depth = depth + 1;
        if depth > self.settings.decode_depth_max.min(DEPTH_MAX) {
            let at = self.offset;
            let text = format!("Found too many nested data structures ({depth}) at character {at}");
            return Err(Error::runtime(text));
        }
        stop::check(self.lua)?;
        let table = self.lua.create_table()?;
        let mut token = self.token()?;
        if matches!(token, Token::Punctuation(byte) if byte == close) {
            return Ok(Value::Table(table));
        }
        for index in 1.. {
            if close == b']' {
                table.raw_seti(index, self.value(token, depth)?)?;
            } else {
                let (key, first) = (self.key(token)?, self.token()?);
                table.raw_set(key, self.value(first, depth)?)?;
            }
            token = match self.token()? {
                Token::Punctuation(b',') => self.token()?,
                Token::Punctuation(byte) if byte == close => break,
                other => return Err(self.unexpected(what, &other)),
            };
        }
        Ok(Value::Table(table))
    }

    /// Checks that `token` is an object key, and skips the colon after it.
    fn key(&mut self, token: Token) -> Result<Value> {
        let Token::Scalar(key @ Value::String(_)) = token else {
            return Err(self.unexpected("object key string", &token));
        };
        match self.token()? {
            Token::Punctuation(b':') => Ok(key),
            other => Err(self.unexpected("colon", &other)),
        }
    }

    fn unexpected(&self, expected: &str, found: &Token) -> Error {
        let (found, at) = (found.name(), self.start + 1);
        Error::runtime(format!("Expected {expected} but found {found} at character {at}"))
    }

    fn rest(&self) -> &'a [u8] {
        self.json.get(self.offset..).unwrap_or_default()
    }

    /// Consumes the bytes that `predicate` accepts.
    fn take_while(&mut self, predicate: impl Fn(&u8) -> bool) -> &'a [u8] {
        let rest = self.rest();
        let (taken, _) = rest.split_at(rest.iter().take_while(|byte| predicate(byte)).count());
        self.offset += taken.len();
        taken
    }

    /// Consumes `word` if it is next.
    fn take(&mut self, word: &str) -> bool {
        let is_next = self.rest().starts_with(word.as_bytes());
        self.offset += if is_next { word.len() } else { 0 };
        is_next
    }

    fn token(&mut self) -> Result<Token> {
        self.take_while(|byte| b" \t\r\n".contains(byte));
        self.start = self.offset;
        Ok(match self.rest().first() {
            None | Some(0) => Token::End,
            Some(byte) if b"{}[]:,".contains(byte) => {
                self.offset += 1;
                Token::Punctuation(*byte)
            }
            _ if self.take("\"") => return self.string(),
            _ if self.take("true") => Token::Scalar(Value::Boolean(true)),
            _ if self.take("false") => Token::Scalar(Value::Boolean(false)),
            _ if self.take("null") => Token::Scalar(Value::NULL),
            Some(first) => match (self.number(), first) {
                (Some(number), _) => Token::Scalar(Value::Number(number)),
                (None, b'-' | b'0'..=b'9') => Token::Invalid("invalid number"),
                (None, _) => Token::Invalid("invalid token"),
            },
        })
    }

    /// Parses a number. By default it may also be hexadecimal, infinite or NaN, or start with `+` or zeros.
    fn number(&mut self) -> Option<f64> {
        let word = self.take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(byte));
        let word = str::from_utf8(word).ok().filter(|word| !word.starts_with('.'))?;
        let (sign, digits) = word.strip_prefix('-').map_or((1.0, word), |digits| (-1.0, digits));
        let is_json = matches!(
            digits.as_bytes(),
            [b'1'..=b'9', ..] | [b'0'] | [b'0', b'.' | b'e' | b'E', ..]
        );
        if !is_json && self.settings.decodes_invalid == Switch::Off {
            return None;
        }
        match digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
            Some(hex) => Some(sign * u64::from_str_radix(hex, 16).ok()? as f64),
            None => word.parse().ok(),
        }
    }

    /// Parses the rest of a string.
    fn string(&mut self) -> Result<Token> {
        let mut bytes = Vec::new();
        loop {
            bytes.extend_from_slice(self.take_while(|byte| !b"\"\\\0".contains(byte)));
            if self.take("\"") {
                return Ok(Token::Scalar(Value::String(self.lua.create_string(bytes)?)));
            }
            let start = self.offset;
            match self.escape() {
                Ok(character) => bytes.extend(character.encode_utf8(&mut [0; 4]).as_bytes()),
                Err(reason) => {
                    self.start = start;
                    return Ok(Token::Invalid(reason));
                }
            }
        }
    }

    fn escape(&mut self) -> std::result::Result<char, &'static str> {
        let character = match self.rest() {
            [b'\\', b'u', ..] => return self.unicode().ok_or("invalid unicode escape code"),
            [b'\\', byte @ (b'"' | b'\\' | b'/'), ..] => char::from(*byte),
            [b'\\', b'b', ..] => '\u{8}',
            [b'\\', b'f', ..] => '\u{c}',
            [b'\\', b'n', ..] => '\n',
            [b'\\', b'r', ..] => '\r',
            [b'\\', b't', ..] => '\t',
            [b'\\', ..] => return Err("invalid escape code"),
            _ => return Err("unexpected end of string"),
        };
        self.offset += 2;
        Ok(character)
    }

    /// Parses one `\uXXXX`, or two that are a surrogate pair.
    fn unicode(&mut self) -> Option<char> {
        let units = std::iter::from_fn(|| {
            let digits = self.rest().strip_prefix(b"\\u")?.get(..4)?;
            self.offset += 6;
            digits.iter().try_fold(0, |unit: u16, digit| {
                Some(unit << 4 | char::from(*digit).to_digit(16)? as u16)
            })
        });
        char::decode_utf16(units).next()?.ok()
    }
}

//! Read tokens: JSON Web Tokens, signed with HS256, that allow reads of some names until they expire.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use jsonwebtoken::crypto::{CryptoProvider, JwtSigner, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::{Error as JwtError, ErrorKind};
use jsonwebtoken::signature::{self, Signer, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation};
use kvs::Database;
use ring::hmac;
use serde::{Deserialize, Serialize};
use serde_json::Number;
use tokio::sync::watch;
use xxhash_rust::xxh3::xxh3_128;

use crate::error::{Failure, Result};
use crate::parse::secret;

/// The shortest key that RFC 7518 allows for HS256.
const KEY_BYTES_MIN: usize = 32;
/// Two keys are enough for a rotation.
const KEYS_MAX: usize = 2;

/// The keys of read tokens. The first one signs, and all of them verify. By default there are none. Clones
/// share the keys.
#[derive(Clone, Default)]
pub struct TokenKeys(watch::Sender<Arc<[String]>>);

#[derive(Serialize, Deserialize)]
struct Claims {
    prefixes: Vec<String>,
    /// The database of the names.
    #[serde(default)]
    db: Database,
    /// Unix time in seconds. Some libraries write a fraction.
    exp: Number,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    member_view: Option<MemberView>,
}

/// The claim that limits a token to one member's view of some boards.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MemberView {
    pub member: String,
    /// The prefixes of the boards.
    pub boards: Vec<String>,
    /// The other members whose entries it may rank.
    #[serde(default)]
    pub friends: Vec<String>,
    /// How many of the best entries it may read.
    #[serde(default)]
    pub top: u32,
}

/// The maximum number of neighbours on each side in a [`MemberView`].
const NEIGHBOURS_MAX: u32 = 50;

/// A part of a board.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum BoardView {
    /// This many of the best entries.
    Top(u32),
    /// A member, with this many neighbours on each side.
    Around(String, u32),
    Among(Vec<String>),
    Cohort(String),
}

/// Why a token was refused. The messages never quote the token.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error(
        "this server accepts no read tokens, because it has no token keys (kvs serve --token-key-file)"
    )]
    NoKeys,
    #[error("the token must be a JWT that is signed with HS256")]
    Malformed,
    #[error("the token's signature does not match any key of this server")]
    Forged,
    #[error(
        "the token must have the claims \"prefixes\" (a list of strings) and \"exp\" (Unix time in seconds), optionally \"db\" (0 to 15) and \"member_view\" (with \"member\" and \"boards\"), and no \"aud\""
    )]
    Claims,
    #[error("the token is not valid yet")]
    NotYetValid,
    #[error("the token has expired")]
    Expired,
}

impl TokenKeys {
    /// Reads a file with one key per line. `flag` names the file in errors.
    pub fn read(path: &Path, flag: &str) -> Result<Self> {
        Self::parse(&secret::password_of(path, flag)?)
            .map_err(|problem| Failure::Refused(format!("{flag}: {} {problem}", path.display())))
    }

    /// Parses one key per line.
    pub fn parse(text: &str) -> Result<Self, String> {
        let lines = text.lines().map(str::trim_ascii).filter(|line| !line.is_empty());
        let keys: Arc<[String]> = lines.map(str::to_owned).collect();
        if keys.len() > KEYS_MAX {
            return Err(format!("has {} lines, but may hold at most {KEYS_MAX} keys", keys.len()));
        }
        if keys.iter().any(|key| key.len() < KEY_BYTES_MIN) {
            return Err(format!(
                "has a key shorter than {KEY_BYTES_MIN} bytes; generate one with `openssl rand -hex 32`"
            ));
        }
        // The provider is global, so a backend that the program has enabled for its own tokens takes precedence.
        if CryptoProvider::try_get_default().is_none() {
            let _ = PROVIDER.install_default();
        }
        Ok(Self(watch::Sender::new(keys)))
    }

    /// Takes over the keys of `other`. Returns whether they differ from the previous ones.
    pub fn replace(&self, other: &Self) -> bool {
        let keys = other.current();
        self.0.send_replace(keys.clone()) != keys
    }

    /// Waits until the key that signed the token of `grant` has been removed.
    pub async fn revoked(self, grant: Grant) {
        let mut changes = self.0.subscribe();
        while self.current().iter().any(|key| key_id(key) == grant.key_id) {
            // This can't fail, because `self` is a sender.
            let _ = changes.changed().await;
        }
    }

    fn current(&self) -> Arc<[String]> {
        self.0.borrow().clone()
    }

    /// Returns whether there is no key.
    pub fn is_empty(&self) -> bool {
        self.current().is_empty()
    }

    /// Returns a token for `prefixes` in the database `db` that expires at the Unix time `expires_s`.
    pub fn issue(
        &self,
        db: Database,
        prefixes: Vec<String>,
        expires_s: u64,
    ) -> Result<String, JwtError> {
        self.issue_with(db, prefixes, None, expires_s)
    }

    /// Like [`issue`](Self::issue), with a member's view.
    pub fn issue_with(
        &self,
        db: Database,
        prefixes: Vec<String>,
        member_view: Option<MemberView>,
        expires_s: u64,
    ) -> Result<String, JwtError> {
        let keys = self.current();
        let key = keys.first().ok_or(ErrorKind::InvalidKeyFormat)?;
        let claims = Claims { prefixes, db, exp: expires_s.into(), member_view };
        let key = EncodingKey::from_secret(key.as_bytes())?;
        jsonwebtoken::encode(&Header::new(Algorithm::HS256), &claims, &key)
    }

    /// Checks a token at the Unix time `now_ms`, and returns what it allows.
    pub fn verify(&self, token: &str, now_ms: u64) -> Result<Grant, TokenError> {
        let (Claims { prefixes, db, exp, member_view }, key_id) = self.claims(token)?;
        // The cast saturates.
        let expires_ms = (exp.as_f64().unwrap_or_default() * 1_000.0) as u64;
        match expires_ms.saturating_sub(now_ms) {
            0 => Err(TokenError::Expired),
            ms => Ok(Grant {
                database: db,
                prefixes: prefixes.into(),
                member_view: member_view.map(Arc::new),
                ttl: Duration::from_millis(ms),
                key_id,
            }),
        }
    }

    /// Returns the claims of a token, and the id of the key that signed it.
    fn claims(&self, token: &str) -> Result<(Claims, u128), TokenError> {
        if self.is_empty() {
            return Err(TokenError::NoKeys);
        }
        // With a valid header, a JSON error below is one of the claims.
        jsonwebtoken::decode_header(token).or(Err(TokenError::Malformed))?;
        let mut validation = Validation::new(Algorithm::HS256);
        // `verify` checks the expiry, without the leeway that `nbf` needs for clock skew.
        (validation.validate_exp, validation.validate_nbf) = (false, true);
        for key in self.current().iter() {
            let decoded = DecodingKey::from_secret(key.as_bytes())
                .and_then(|key| jsonwebtoken::decode(token, &key, &validation));
            return match decoded.map_err(JwtError::into_kind) {
                Ok(token) => Ok((token.claims, key_id(key))),
                Err(ErrorKind::InvalidSignature) => continue,
                Err(ErrorKind::InvalidAlgorithm | ErrorKind::Base64(_)) => {
                    Err(TokenError::Malformed)
                }
                Err(ErrorKind::ImmatureSignature) => Err(TokenError::NotYetValid),
                Err(_) => Err(TokenError::Claims),
            };
        }
        Err(TokenError::Forged)
    }
}

/// Identifies a key, so that a [`Grant`] needs no copy of it.
fn key_id(key: &str) -> u128 {
    xxh3_128(key.as_bytes())
}

/// What a valid token allows.
#[derive(Clone, Debug)]
pub struct Grant {
    pub database: Database,
    prefixes: Arc<[String]>,
    member_view: Option<Arc<MemberView>>,
    /// The time from the check until the token expires.
    pub ttl: Duration,
    key_id: u128,
}

impl Grant {
    /// Returns whether the token may read all of `name`. The longest prefix that covers the name decides, and the member view
    /// wins a tie.
    pub fn covers(&self, name: &[u8]) -> bool {
        let longest = |prefixes: &[String]| {
            prefixes.iter().filter(|it| covers(it.as_bytes(), name)).map(String::len).max()
        };
        longest(&self.prefixes) > self.member_view.as_ref().and_then(|view| longest(&view.boards))
    }

    /// Returns the member that the board `name` must have before the token [shows](Self::shows) `view`. A prefix of boards may
    /// include other players' private leagues, so only a board that the token names in full is exempt.
    pub fn required_member(&self, name: &[u8], view: &BoardView) -> Option<&str> {
        let MemberView { member, boards, .. } = self.member_view.as_deref()?;
        let is_named = self.covers(name) || boards.iter().any(|board| board.as_bytes() == name);
        (matches!(view, BoardView::Top(_)) && !is_named).then_some(member)
    }

    /// Returns whether the token's member view includes this part of the board `name`.
    pub fn shows(&self, name: &[u8], view: &BoardView) -> bool {
        let Some(MemberView { member, boards, friends, top }) = self.member_view.as_deref() else {
            return false;
        };
        boards.iter().any(|prefix| covers(prefix.as_bytes(), name))
            && match view {
                BoardView::Top(n) => n <= top,
                BoardView::Around(asked, n) => asked == member && *n <= NEIGHBOURS_MAX,
                BoardView::Among(asked) => {
                    asked.iter().all(|it| it == member || friends.contains(it))
                }
                BoardView::Cohort(asked) => asked == member,
            }
    }
}

/// A prefix matches whole segments: `match/1` covers `match/1` and `match/1/goals`, but not `match/10`.
fn covers(prefix: &[u8], name: &[u8]) -> bool {
    match (prefix.last(), name.strip_prefix(prefix)) {
        (None, _) | (_, None) => false,
        (Some(b'/' | b':'), Some(_)) => true,
        (Some(_), Some(rest)) => matches!(rest, [] | [b'/', ..]),
    }
}

/// HS256 from `ring`, which TLS uses already. The backends of `jsonwebtoken` would add RSA and elliptic curves.
static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, key| Ok(Box::new(Hs256::new(key.as_bytes()))),
    verifier_factory: |_, key| Ok(Box::new(Hs256::new(key.try_get_as_bytes()?))),
    key_utils: KeyUtils::new_unimplemented(),
};

struct Hs256(hmac::Key);

impl Hs256 {
    fn new(key: &[u8]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, key))
    }
}

impl Signer<Vec<u8>> for Hs256 {
    fn try_sign(&self, message: &[u8]) -> Result<Vec<u8>, signature::Error> {
        Ok(hmac::sign(&self.0, message).as_ref().to_vec())
    }
}

impl Verifier<Vec<u8>> for Hs256 {
    fn verify(&self, message: &[u8], tag: &Vec<u8>) -> Result<(), signature::Error> {
        hmac::verify(&self.0, message, tag).or(Err(signature::Error::new()))
    }
}

impl JwtSigner for Hs256 {
    fn algorithm(&self) -> Algorithm {
        Algorithm::HS256
    }
}

impl JwtVerifier for Hs256 {
    fn algorithm(&self) -> Algorithm {
        Algorithm::HS256
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    const OLD: &str = "0123456789abcdef0123456789abcdef";
    const NEW: &str = "fedcba9876543210fedcba9876543210";

    /// Builds a token without `jsonwebtoken`, as another backend would.
    fn token(algorithm: &str, claims: &str, key: &str) -> String {
        let header = URL_SAFE_NO_PAD.encode(format!(r#"{{"alg":"{algorithm}"}}"#));
        let message = format!("{header}.{}", URL_SAFE_NO_PAD.encode(claims));
        let tag = hmac::sign(&Hs256::new(key.as_bytes()).0, message.as_bytes());
        format!("{message}.{}", URL_SAFE_NO_PAD.encode(tag))
    }

    #[test]
    fn prefixes_match_whole_segments() {
        for (prefix, covered, not_covered) in [
            (
                "match/1",
                &["match/1", "match/1/goals"][..],
                &["match/10", "match/1:x", "match/"][..],
            ),
            ("match/", &["match/1", "match/10"], &["match", "matches/1"]),
            ("user:7:", &["user:7:posts"], &["user:70:posts"]),
            ("", &[], &["a", "/a"]),
        ] {
            let covers = |name: &&str| covers(prefix.as_bytes(), name.as_bytes());
            assert!(covered.iter().all(covers) && !not_covered.iter().any(covers), "{prefix}");
        }
    }

    #[test]
    fn only_a_longer_prefix_overrides_a_member_view() {
        let keys = TokenKeys::parse(OLD).unwrap();
        let claims = r#"{"prefixes":["ff","xp","xp/public"],"exp":9,
            "member_view":{"member":"ann","boards":["ff/league/","xp"]}}"#;
        let grant = keys.verify(&token("HS256", claims, OLD), 0).unwrap();
        let names = ["ff/news", "ff/league/1", "xp", "xp/closings", "xp/public", "other"];
        let covered = names.map(|name| grant.covers(name.as_bytes()));
        assert_eq!(covered, [true, false, false, false, true, false]);
    }

    #[test]
    fn both_keys_verify_and_the_first_signs() {
        let keys = |text: &str| TokenKeys::parse(text).unwrap();
        let (old, new, both) = (keys(OLD), keys(NEW), keys(&format!("{NEW}\r\n\n{OLD}\n")));
        let issue =
            |keys: &TokenKeys| keys.issue(Database::ZERO, vec!["a".to_owned()], 10).unwrap();
        let grant = both.verify(&issue(&old), 9_000).unwrap();
        assert!(grant.covers(b"a") && !grant.covers(b"b"));
        assert_eq!(grant.ttl, Duration::from_secs(1));
        assert!(new.verify(&issue(&both), 0).is_ok());
        assert_eq!(old.verify(&issue(&both), 0).unwrap_err(), TokenError::Forged);
        assert_eq!(TokenKeys::default().verify(&issue(&old), 0).unwrap_err(), TokenError::NoKeys);
        assert!(TokenKeys::parse("short").is_err());
        assert!(TokenKeys::parse(&[OLD, NEW, OLD].join("\n")).is_err());
    }

    #[test]
    fn bad_tokens_are_refused() {
        let keys = TokenKeys::parse(OLD).unwrap();
        let claims = r#"{"prefixes":["a"],"exp":10.5,"sub":"ann"}"#;
        assert!(keys.verify(&token("HS256", claims, OLD), 10_499).is_ok());
        let unsigned = token("none", claims, OLD).rsplit_once('.').unwrap().0.to_owned() + ".";
        let signed = |claims| token("HS256", claims, OLD);
        for (token, expected) in [
            (signed(claims), TokenError::Expired),
            (token("HS256", claims, NEW), TokenError::Forged),
            (token("HS512", claims, OLD), TokenError::Malformed),
            (unsigned, TokenError::Malformed),
            (String::new(), TokenError::Malformed),
            ("a.b.c".to_owned(), TokenError::Malformed),
            (signed(r#"{"prefixes":["a"]}"#), TokenError::Claims),
            (signed(r#"{"prefixes":["a"],"exp":99,"db":16}"#), TokenError::Claims),
            (signed(r#"{"prefixes":"a","exp":99}"#), TokenError::Claims),
            (signed(r#"{"prefixes":["a"],"exp":99,"aud":"mail"}"#), TokenError::Claims),
            (signed(r#"{"prefixes":["a"],"exp":99,"nbf":99999999999}"#), TokenError::NotYetValid),
        ] {
            assert_eq!(keys.verify(&token, 10_500).unwrap_err(), expected, "{token}");
        }
    }

    #[tokio::test]
    async fn a_grant_lasts_while_its_key_is_listed() {
        use futures_util::FutureExt;

        let keys = TokenKeys::parse(OLD).unwrap();
        let grant = keys.verify(&keys.issue(Database::ZERO, Vec::new(), 10).unwrap(), 0).unwrap();
        let mut revoked = Box::pin(keys.clone().revoked(grant));
        for (text, is_revoked) in [(format!("{NEW}\n{OLD}"), false), (NEW.to_owned(), true)] {
            keys.replace(&TokenKeys::parse(&text).unwrap());
            assert_eq!(revoked.as_mut().now_or_never().is_some(), is_revoked);
        }
    }
}

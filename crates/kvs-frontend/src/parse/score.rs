//! Parses leaderboard scores without silently rounding them.

/// Parses a score typed on the command line. Rejects a number that an `f64` would round.
pub fn from_argument(text: &str) -> Result<f64, String> {
    let invalid = || match text.replace(',', ".").parse::<f64>() {
        Ok(meant) => {
            format!("use a decimal point, as in {meant}, and no thousands separators")
        }
        Err(_) => "not a decimal number such as 16 or -0.5".to_owned(),
    };
    exact(text, text.parse().ok().ok_or_else(invalid)?)
}

/// Parses a score that a program wrote. A fraction may be rounded, but an integer must be exact.
pub fn from_client(text: &str) -> Result<f64, String> {
    let score = text.parse().map_err(|_no_number| "value is not a valid float".to_owned())?;
    let is_fraction = text.contains(['.', 'e', 'E']);
    if is_fraction { Ok(score) } else { exact(text, score) }
}

/// Returns `score` if it preserves every significant digit of `text`.
fn exact(text: &str, score: f64) -> Result<f64, String> {
    let typed = significant(text);
    // Format the score with as many digits as the input has, and compare the two.
    if score.is_finite() && significant(&format!("{score:.*e}", typed.len().max(1) - 1)) != typed {
        return Err(format!(
            "the score would be rounded to {score}: scores have {} significant digits",
            f64::DIGITS
        ));
    }
    Ok(score)
}

/// Returns the digits of a decimal number without leading and trailing zeros.
fn significant(number: &str) -> String {
    let number = number.split(['e', 'E']).next().unwrap_or_default();
    let digits: String = number.chars().filter(char::is_ascii_digit).collect();
    digits.trim_matches('0').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typed_scores_are_never_rounded() {
        for (text, value) in [
            ("-5", -5.0),
            (".5", 0.5),
            ("1e3", 1e3),
            ("0", 0.0),
            ("-0.00", 0.0),
            ("007.10", 7.1),
            ("81.50320068", 81.50320068),
            ("0.30000000000000004", 0.1 + 0.2),
            ("5e-324", 5e-324),
            ("9007199254740992", 9007199254740992.0),
            ("1000000000000000000000", 1e21),
        ] {
            assert_eq!((from_argument(text), from_client(text)), (Ok(value), Ok(value)));
        }
        for (text, problem) in [
            ("1,5", "as in 1.5"),
            ("0x10", "not a decimal number"),
            ("", "not a decimal number"),
            ("1234567890123456789", "rounded to 1234567890123456800"),
            ("0.1234567890123456789", "rounded to 0.12345678901234568"),
            ("1.00000000000000001e5", "rounded to 100000"),
            ("1e-400", "rounded to 0"),
            ("-9007199254740993", "rounded to -9007199254740992"),
        ] {
            let error = from_argument(text).unwrap_err();
            assert!(error.contains(problem), "{text}: {error}");
        }
    }

    #[test]
    fn sent_scores_round_only_fractions() {
        assert_eq!(from_client("0.1234567890123456789"), Ok(0.12345678901234568));
        assert_eq!(from_client("12345678901234567.89"), Ok(12345678901234568.0));
        assert_eq!(from_client("inf"), Ok(f64::INFINITY));
        for (text, problem) in
            [("9007199254740993", "rounded to 9007199254740992"), ("1,5", "not a valid float")]
        {
            let error = from_client(text).unwrap_err();
            assert!(error.contains(problem), "{text}: {error}");
        }
    }
}

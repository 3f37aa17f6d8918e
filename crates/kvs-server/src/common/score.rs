//! Scores, as people type them and as programs send them.

/// Reads a score as a person types it: a decimal number, and one that can be kept as it is.
pub(crate) fn typed(text: &str) -> Result<f64, String> {
    let wrong = || match text.replace(',', ".").parse::<f64>() {
        Ok(meant) => {
            format!("decimals follow a point, as in {meant}, and nothing divides thousands")
        }
        Err(_) => "it is no decimal number, as in 16 or -0.5".to_owned(),
    };
    whole(text, text.parse().ok().ok_or_else(wrong)?)
}

/// Reads a score as a program sends it. That may have more digits of a fraction than a score holds, but a whole number
/// is meant as it is.
#[cfg(any(feature = "server", test))]
pub(crate) fn sent(text: &str) -> Result<f64, String> {
    let score = text.parse().map_err(|_no_number| "value is not a valid float".to_owned())?;
    let is_fraction = text.contains(['.', 'e', 'E']);
    if is_fraction { Ok(score) } else { whole(text, score) }
}

/// The score, if it has all digits of the text.
fn whole(text: &str, score: f64) -> Result<f64, String> {
    let typed = significant(text);
    // As many digits of the score as were typed: some numbers have more than a score holds.
    if score.is_finite() && significant(&format!("{score:.*e}", typed.len().max(1) - 1)) != typed {
        return Err(format!(
            "it would be rounded to {score}: a score holds {} digits",
            f64::DIGITS
        ));
    }
    Ok(score)
}

/// The digits of a decimal number without the zeros around them.
fn significant(number: &str) -> String {
    let number = number.split(['e', 'E']).next().unwrap_or_default();
    let digits: String = number.chars().filter(char::is_ascii_digit).collect();
    digits.trim_matches('0').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scores_are_kept_as_they_are_typed() {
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
            assert_eq!((typed(text), sent(text)), (Ok(value), Ok(value)));
        }
        for (text, problem) in [
            ("1,5", "as in 1.5"),
            ("0x10", "no decimal number"),
            ("", "no decimal number"),
            ("1234567890123456789", "rounded to 1234567890123456800"),
            ("0.1234567890123456789", "rounded to 0.12345678901234568"),
            ("1.00000000000000001e5", "rounded to 100000"),
            ("1e-400", "rounded to 0"),
            ("-9007199254740993", "rounded to -9007199254740992"),
        ] {
            let error = typed(text).unwrap_err();
            assert!(error.contains(problem), "{text}: {error}");
        }
    }

    #[test]
    fn programs_may_send_more_digits_of_fractions_only() {
        assert_eq!(sent("0.1234567890123456789"), Ok(0.12345678901234568));
        assert_eq!(sent("12345678901234567.89"), Ok(12345678901234568.0));
        assert_eq!(sent("inf"), Ok(f64::INFINITY));
        for (text, problem) in
            [("9007199254740993", "rounded to 9007199254740992"), ("1,5", "not a valid float")]
        {
            let error = sent(text).unwrap_err();
            assert!(error.contains(problem), "{text}: {error}");
        }
    }
}

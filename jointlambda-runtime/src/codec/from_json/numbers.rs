//! The numbers in JSON, as they are written.

/// Floats are exact up to this.
const LARGEST_EXACT: f64 = (1_u64 << 53) as f64;

/// The text of each number.
pub(crate) fn numbers(json: &str) -> impl Iterator<Item = &str> {
    let (mut is_text, mut is_escaped) = (false, false);
    let words = json.split(move |c: char| {
        is_text ^= c == '"' && !is_escaped;
        is_escaped = is_text && c == '\\' && !is_escaped;
        is_text || !(c.is_ascii_alphanumeric() || matches!(c, '-' | '+' | '.'))
    });
    words.filter(|word| word.starts_with(|c: char| c.is_ascii_digit() || c == '-'))
}

/// The integer that a float equals.
pub(super) fn integer(float: f64) -> Option<i64> {
    (float.fract() == 0.0 && float.abs() < LARGEST_EXACT).then_some(float as i64)
}

/// Whether a number is written as a float, and read as an integer.
pub(super) fn has_whole_float(json: &str) -> bool {
    whole_floats(json).next().is_some()
}

/// The integer that a number such as `7.0` is exactly.
pub(super) fn whole_float(text: &str) -> Option<i64> {
    integer(text.parse().ok()?).filter(|_| is_integer(text))
}

/// The integers that some number only rounds to, as `4503599627370497.5` does. They are sorted.
pub(super) fn rounded(json: &str) -> Vec<i64> {
    let mut all: Vec<_> =
        whole_floats(json).filter(|(text, _)| !is_integer(text)).map(|(_, value)| value).collect();
    all.sort_unstable();
    all
}

/// Whether a float is too large for an `i64`, so that it may have been written as an integer.
pub(super) fn is_long(float: f64) -> bool {
    float.abs() >= i64::MAX as f64
}

/// The bits of the floats that integers over 64 bits only round to. They are sorted. An integer that is just how a float prints, as
/// JavaScript writes `1e20`, loses no digit.
pub(super) fn rounded_long_integers(json: &str) -> Vec<u64> {
    let long = numbers(json).filter(|text| {
        !text.contains(['.', 'e', 'E']) && text.parse::<u64>().is_err() && text.parse::<i64>().is_err()
    });
    let rounded = long.filter_map(|text| text.parse::<f64>().ok().filter(|float| float.to_string() != text));

    let mut all = Vec::from_iter(rounded.map(f64::to_bits));
    all.sort_unstable();
    all
}

fn whole_floats(json: &str) -> impl Iterator<Item = (&str, i64)> {
    numbers(json)
        .filter(|text| text.contains(['.', 'e', 'E']))
        .filter_map(|text| Some((text, integer(text.parse().ok()?)?)))
}

/// Whether a decimal number has no fraction.
fn is_integer(text: &str) -> bool {
    let (digits, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let decimals = digits.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let digits = digits.bytes().filter(u8::is_ascii_digit);
    let zeros = digits.clone().rev().take_while(|digit| *digit == b'0').count();
    zeros == digits.count()
        || exponent.parse::<i32>().is_ok_and(|exponent| i64::from(exponent) + zeros as i64 >= decimals as i64)
}

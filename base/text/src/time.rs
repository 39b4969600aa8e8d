//! A point in time, as people and programs write it. All commands and the page use this parser.

use jiff::{
    Timestamp,
    civil::Time,
    fmt::{rfc2822, temporal::Pieces},
    tz::Offset,
};
use jointlambda_providers::span;

const FORMS: &str = "write a date or a time such as `2027-01-31`, `2027-01-31 08:00` in UTC or `2027-01-31T08:00:00+09:00`, or how long ago, such as `2h`";

/// A time in milliseconds since the epoch, to the second and in UTC. [`parse`] reads it.
pub fn text(ms: u64) -> String {
    Timestamp::from_second((ms / 1_000) as i64).unwrap_or(Timestamp::MAX).to_string()
}

/// Reads a time of ISO 8601 or RFC 2822, or how long before `now_ms` it was. A time without an offset is in UTC. Returns
/// milliseconds since the epoch, and 0 for an earlier time.
///
/// # Errors
/// The text is no time, or could mean several. The message says what to write.
pub fn parse(text: &str, now_ms: u64) -> Result<u64, String> {
    let text = text.trim();
    let ago = span::parse(text.strip_suffix(" ago").unwrap_or(text));
    let why = match (ago, absolute(text)) {
        (Ok(ago_ms), _) => return Ok(now_ms.saturating_sub(ago_ms)),
        (_, Ok(time)) => return Ok(time.as_millisecond().try_into().unwrap_or(0)),
        (_, Err(why)) if begins_with_a_date(text) => why,
        (Err(span::NoSpan::Unreadable), _) => return Err(FORMS.to_owned()),
        (Err(why), _) => return Err(why.to_string()),
    };
    Err(format!("{why}; {FORMS}"))
}

fn absolute(text: &str) -> Result<Timestamp, String> {
    if let Ok(time) = rfc2822::DateTimeParser::new().parse_timestamp(text) {
        // The standard reads any name of a zone that it does not know as UTC.
        let zone = text.rsplit(' ').next().unwrap_or_default();
        return match zone.starts_with(['+', '-']) || ["GMT", "UT", "UTC"].contains(&zone) {
            true => Ok(time),
            false => Err(NAMED_ZONE.to_owned()),
        };
    }
    let iso = with_joined_offset(text);
    let pieces = Pieces::parse(&iso).map_err(|error| error.to_string())?;
    let offset = match (pieces.to_numeric_offset(), pieces.time_zone_annotation()) {
        (None, Some(_)) => return Err(NAMED_ZONE.to_owned()),
        (offset, _) => offset.unwrap_or(Offset::UTC),
    };
    let time = pieces.date().to_datetime(pieces.time().unwrap_or(Time::midnight()));
    offset.to_timestamp(time).map_err(|error| error.to_string())
}

const NAMED_ZONE: &str = "the name of a zone does not say its offset";

/// Git, Ruby and Go write a space before the offset, and Go writes the zone's name after it.
fn with_joined_offset(text: &str) -> String {
    let is_name = |word: &str| word.bytes().all(|letter| letter.is_ascii_uppercase());
    let words: Vec<_> = text.split_whitespace().collect();
    match words[..] {
        [ref time @ .., offset, name] if offset.starts_with(['+', '-']) && is_name(name) => {
            time.join(" ") + offset
        }
        [ref time @ .., offset] if offset.starts_with(['+', '-']) => time.join(" ") + offset,
        [ref time @ .., "UTC" | "GMT" | "Z"] if text.contains(':') => time.join(" ") + "Z",
        _ => words.join(" "),
    }
}

fn begins_with_a_date(text: &str) -> bool {
    matches!(text.as_bytes(), [b'0'..=b'9', _, _, _, b'-', ..]) || text.contains(':')
}

#[cfg(test)]
mod tests {
    use super::parse;

    /// 2026-12-28T22:53:49Z.
    const TIME: u64 = 1_798_498_429_000;

    #[test]
    fn applies_the_offset_in_each_common_form() {
        for text in [
            "2026-12-29T07:53:49.000+09:00",
            "2026-12-29T07:53:49+09:00",
            "2026-12-29 07:53:49.000000+09",
            "2026-12-29T07:53:49,000+0900",
            "2026-12-29T07:53:49+09:00[Asia/Tokyo]",
            "2026-12-29 07:53:49 +0900",
            "2026-12-29 07:53:49 +0900 JST",
            "2026-12-28T17:53:49.000-05:00",
            "Tue, 29 Dec 2026 07:53:49 +0900",
            "Mon, 28 Dec 2026 22:53:49 GMT",
            "2026-12-28 22:53:49 UTC",
            " 2026-12-28t22:53:49z\r\n",
            "20261228T225349Z",
            "2026-12-28 22:53:49",
        ] {
            assert_eq!(parse(text, 0), Ok(TIME), "{text}");
        }
    }

    #[test]
    fn completes_a_date_and_counts_back_from_now() {
        assert_eq!(parse("2026-12-28T22:53", 0), Ok(TIME - 49_000));
        assert_eq!(["1970-01-02", "1969-12-31"].map(|text| parse(text, 5)), [Ok(86_400_000), Ok(0)]);
        assert_eq!(["2s", "2 sec ago"].map(|text| parse(text, TIME)), [Ok(TIME - 2_000), Ok(TIME - 2_000)]);
    }

    #[test]
    fn guesses_nothing() {
        for text in [
            "",
            "1798498429",
            "01/02/2027",
            "2027-02-30",
            "2026-12-29T07:53:49.000 09:00",
            "2026-12-29 07:53:49 JST",
            "2026-12-29 07:53 PM",
            "2026-12-29T07:53:49[Asia/Tokyo]",
            "Tue, 29 Dec 2026 07:53:49 JST",
            "2026-12-29T07:53:49.000+09:00 and more",
        ] {
            assert!(parse(text, TIME).is_err(), "{text}");
        }
        assert!(parse("1 month", TIME).unwrap_err().contains("no fixed length"));
    }
}

//! The date formats of the services. Times are milliseconds since the Unix epoch.

use jiff::{Timestamp, civil::DateTime, fmt::rfc2822, tz::Offset};

/// How far a client's clock may differ from the service's, in milliseconds: 15 minutes.
pub const SKEW_MS: u64 = 15 * 60 * 1000;

/// `2026-01-02T03:04:05Z`: Function Compute.
pub fn seconds(ms: u64) -> String {
    format!("{:.0}", timestamp(ms))
}

/// `2026-01-02T03:04:05.000Z`: TableStore and the listings of OSS.
pub fn milliseconds(ms: u64) -> String {
    format!("{:.3}", timestamp(ms))
}

/// `20260102T030405Z`: OSS.
pub fn compact(ms: u64) -> String {
    seconds(ms).replace(['-', ':'], "")
}

/// `20260102`: the date of a V4 signature.
pub fn date(ms: u64) -> String {
    compact(ms)[..8].to_owned()
}

/// `Fri, 02 Jan 2026 03:04:05 GMT`: HTTP.
pub fn http(ms: u64) -> String {
    let printed = rfc2822::DateTimePrinter::new().timestamp_to_rfc9110_string(&timestamp(ms));
    printed.expect("the year is not negative")
}

/// Reads [`seconds`], [`milliseconds`] (or microseconds) and [`compact`].
pub fn parse(text: &str) -> Option<u64> {
    let text = text.strip_suffix('Z')?;
    // ISO 8601 has more forms than the services accept: the whole seconds must read back as written.
    let whole = text.split_once('.').map_or(text, |(whole, _)| whole);
    let time = Offset::UTC.to_timestamp(text.parse::<DateTime>().ok()?).ok()?;
    let ms = u64::try_from(time.as_millisecond()).ok()?;
    [seconds(ms), compact(ms)].contains(&format!("{whole}Z")).then_some(ms)
}

/// Reads [`http`].
pub fn parse_http(text: &str) -> Option<u64> {
    let time = rfc2822::DateTimeParser::new().parse_timestamp(text).ok()?;
    u64::try_from(time.as_millisecond()).ok().filter(|_| text.ends_with(" GMT"))
}

fn timestamp(ms: u64) -> Timestamp {
    i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok()).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: u64 = 1_767_323_045_000;

    #[test]
    fn the_forms_are_those_of_the_services() {
        assert_eq!(seconds(AT), "2026-01-02T03:04:05Z");
        assert_eq!(milliseconds(AT + 7), "2026-01-02T03:04:05.007Z");
        assert_eq!(compact(AT), "20260102T030405Z");
        assert_eq!(date(AT), "20260102");
        assert_eq!(http(AT), "Fri, 02 Jan 2026 03:04:05 GMT");
    }

    #[test]
    fn what_is_written_is_read_again() {
        for day in (0..80_000).step_by(97) {
            let ms = day * 86_400_000 + 12_345_678;
            assert_eq!(parse(&milliseconds(ms)), Some(ms));
            assert_eq!(parse(&compact(ms)), Some(ms / 1000 * 1000));
            assert_eq!(parse_http(&http(ms)), Some(ms / 1000 * 1000));
        }
    }

    #[test]
    fn nothing_else_is_read() {
        let not = [
            "",
            "Z",
            "2026-01-02T03:04:05",
            "2026-13-02T03:04:05Z",
            "2026-01-02 03:04:05Z",
            "20260102T0304Z",
        ];
        for text in not.iter().chain(&["1026-01-02T03:04:05Z", "2026é01-02T03:04:05Z", "20260102T030405.éZ"])
        {
            assert_eq!(parse(text), None, "{text}");
        }
        for text in ["", "Fri, 02 Jan 2026", "Mon, 02 Jan 2026 03:04:05 GMT", "Fri, 02 Jan 2026 03:04:05 UTC"]
        {
            assert_eq!(parse_http(text), None, "{text}");
        }
    }
}

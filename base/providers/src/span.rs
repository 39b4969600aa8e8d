//! Durations as people write them: `500ms`, `90 min`, `1h30m`, `1.5h`, `2 weeks`, and `PT1H` of ISO 8601.

/// The format, for messages.
pub const SPAN: &str = "a number and a unit from `ms` to `weeks`, such as `90s`, `1h30m` or `3 days`";

/// Reads a duration, in milliseconds, rounded up. `None` if the text is no duration, or is too large. Months and years
/// are refused, because their length varies.
pub fn milliseconds(text: &str) -> Option<u64> {
    let text = text.trim();
    let (date, time) = match text.strip_prefix('P') {
        Some(iso) => {
            iso.split_once('T').map_or((iso, String::new()), |(date, time)| (date, time.to_lowercase()))
        }
        None => (text, String::new()),
    };
    // `M` is a month in ISO 8601, and in `humantime`.
    let varies =
        |unit: &str| unit == "M" || unit.to_lowercase().starts_with("mo") || unit.starts_with(['y', 'Y']);
    let units = || date.split(|c: char| !c.is_alphabetic()).filter(|unit| !unit.is_empty());
    if units().any(varies) || (time.is_empty() && units().next().is_none()) {
        return None;
    }
    let duration = humantime::parse_duration(&(date.to_lowercase() + &time)).ok()?;
    duration.as_nanos().div_ceil(1_000_000).try_into().ok()
}

/// The shortest text for a span in milliseconds.
pub fn text(milliseconds: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let whole =
        units.into_iter().find(|(unit_ms, _)| milliseconds > 0 && milliseconds.is_multiple_of(*unit_ms));
    let (unit_ms, unit) = whole.unwrap_or((1, "ms"));
    format!("{}{unit}", milliseconds / unit_ms)
}

#[cfg(test)]
mod tests {
    use super::{milliseconds, text};

    #[test]
    fn a_text_is_read_as_it_was_written() {
        assert_eq!([0, 500, 90_000, 259_200_000].map(text), ["0ms", "500ms", "90s", "3d"]);
        for time_ms in [0, 1, 999, 1_000, 61_000, 60_000, 3_600_000, 3_601_000, 86_400_000, 9_999_999_999_999]
        {
            assert_eq!(milliseconds(&text(time_ms)), Some(time_ms));
        }
    }

    #[test]
    fn a_span_is_numbers_with_units() {
        assert_eq!(
            ["500ms", "90s", "15m", "2h"].map(milliseconds),
            [500, 90_000, 900_000, 7_200_000].map(Some)
        );
        assert_eq!(["3d", "3 days", "3days"].map(milliseconds), [Some(259_200_000); 3]);
        assert_eq!(
            ["1 second", "1 minute", "1 hour"].map(milliseconds),
            [1_000, 60_000, 3_600_000].map(Some)
        );
        assert_eq!(
            ["1h30m", "90 min", "1.5h", "PT1H30M", "1H 30min ", "89 min 60 sec"].map(milliseconds),
            [Some(5_400_000); 6]
        );
        assert_eq!(["2 weeks", "P2W", "P13DT24H"].map(milliseconds), [Some(1_209_600_000); 3]);
        for wrong in ["", "0", "5", "s", "-1s", "P", "1M", "P1M", "1 month", "1y", "99999999999999999d"] {
            assert_eq!(milliseconds(wrong), None, "{wrong}");
        }
    }
}

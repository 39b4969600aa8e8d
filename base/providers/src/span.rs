//! Spans of time as people write them: `500ms`, `90s`, `15m`, `2h`, `3d`, and also `3 days`.

/// The format, for messages.
pub const SPAN: &str = "a whole number and `ms`, `s`, `m`, `h` or `d`, such as `90s`";

/// Reads a span, in milliseconds. `None` if the text is no span, or is too large.
pub fn milliseconds(text: &str) -> Option<u64> {
    let unit = text.find(|c: char| !c.is_ascii_digit())?;
    let (number, unit) = text.split_at(unit);
    let unit_ms = match unit.strip_prefix(' ').unwrap_or(unit) {
        "ms" | "millisecond" | "milliseconds" => 1,
        "s" | "second" | "seconds" => 1_000,
        "m" | "minute" | "minutes" => 60_000,
        "h" | "hour" | "hours" => 3_600_000,
        "d" | "day" | "days" => 86_400_000,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(unit_ms)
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
        for time_ms in [0, 1, 999, 1_000, 61_000, 60_000, 3_600_000, 3_601_000, 86_400_000, u64::MAX] {
            assert_eq!(milliseconds(&text(time_ms)), Some(time_ms));
        }
    }

    #[test]
    fn a_span_is_a_whole_number_and_a_unit() {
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
            ["", "5", "s", "-1s", "1.5s", "1  s", "1w", "99999999999999999d"].map(milliseconds),
            [None; 8]
        );
    }
}

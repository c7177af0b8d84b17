//! Serial dates: a spreadsheet stores a date as the number of days since the epoch of its workbook, and the time of day as the fraction.

const MICROS_PER_SECOND: i64 = 1_000_000;
const MICROS_PER_DAY: i64 = 86_400 * MICROS_PER_SECOND;
/// A serial date with 15 digits is exact to about this many microseconds.
const RESOLUTION_MICROS: i64 = 10;
/// Larger serial numbers lie after the year 9999 in both date systems.
const DAYS_MAX: f64 = 3e6;

/// The date system of a workbook.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Epoch {
    /// Day 1 is 1900-01-01, and day 60 is 1900-02-29, which did not exist.
    Year1900,
    /// Day 0 is 1904-01-01.
    Year1904,
}

/// A serial date in ISO form, without the time if that is midnight. `None`: the number is no date of this system.
pub(crate) fn date(serial: f64, epoch: Epoch) -> Option<String> {
    let micros = micros(serial).filter(|micros| *micros >= 0)?;
    let (days, time) = (micros / MICROS_PER_DAY, micros % MICROS_PER_DAY);
    let day_zero = match (epoch, days) {
        (Epoch::Year1904, _) => jiff::civil::date(1904, 1, 1),
        (Epoch::Year1900, 0 | 60) => return None,
        (Epoch::Year1900, 1..60) => jiff::civil::date(1899, 12, 31),
        (Epoch::Year1900, _) => jiff::civil::date(1899, 12, 30),
    };
    let day = day_zero.checked_add(jiff::Span::new().try_days(days).ok()?).ok()?;
    Some(if time == 0 { day.to_string() } else { format!("{day} {}", clock(time)) })
}

/// A number of days as hours, minutes and seconds.
pub(crate) fn duration(serial: f64) -> Option<String> {
    micros(serial).map(|micros| format!("{}{}", if micros < 0 { "-" } else { "" }, clock(micros.abs())))
}

/// Days as microseconds; as whole milliseconds if the serial number cannot tell the difference.
fn micros(serial: f64) -> Option<i64> {
    if !(-DAYS_MAX..DAYS_MAX).contains(&serial) {
        return None;
    }
    let time = ((serial - serial.floor()) * MICROS_PER_DAY as f64).round() as i64;
    let millisecond = (time + 500) / 1000 * 1000;
    Some(serial.floor() as i64 * MICROS_PER_DAY + if (time - millisecond).abs() <= RESOLUTION_MICROS { millisecond } else { time })
}

fn clock(micros: i64) -> String {
    let seconds = micros / MICROS_PER_SECOND;
    let fraction = format!(".{:06}", micros % MICROS_PER_SECOND);
    format!("{:02}:{:02}:{:02}{}", seconds / 3600, seconds / 60 % 60, seconds % 60, fraction.trim_end_matches(['0', '.']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_date_systems_to_their_limits() {
        for (serial, from_1900, from_1904) in [
            (-1.0, "-", "-"),
            (0.0, "-", "1904-01-01"),
            (1.0, "1900-01-01", "1904-01-02"),
            (59.0, "1900-02-28", "1904-02-29"),
            (60.0, "-", "1904-03-01"),
            (61.0, "1900-03-01", "1904-03-02"),
            (45322.5, "2024-01-31 12:00:00", "2028-02-01 12:00:00"),
            (45_322.333_333_333_3, "2024-01-31 08:00:00", "2028-02-01 08:00:00"),
            (45_322.999_999_999_99, "2024-02-01", "2028-02-02"),
            (2_958_465.0, "9999-12-31", "-"),
            (2_958_466.0, "-", "-"),
            (f64::NAN, "-", "-"),
        ] {
            let read = [Epoch::Year1900, Epoch::Year1904].map(|epoch| date(serial, epoch).unwrap_or("-".into()));
            assert_eq!(read, [from_1900, from_1904], "{serial}");
        }
    }

    #[test]
    fn durations_keep_fractions_of_seconds() {
        let read = [1.5, -0.25, 61.250_125 / 86_400.0].map(|serial| duration(serial).unwrap());
        assert_eq!(read, ["36:00:00", "-06:00:00", "00:01:01.250125"]);
    }
}

//! Numbers as people and spreadsheets write them: `1,234.50`, `1.234,50`, `1 234,50 €`, `(12)`, `12-`, `1.2E+3`, `45 %`.
//!
//! What a comma and a point mean cannot be told from one number: `1,234` is read both ways, and the whole file decides.

use std::fmt;

use super::row::{Cell, Form};

/// What stands before the fraction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Decimal {
    /// `1,234.5`
    Point,
    /// `1.234,5`
    Comma,
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Decimal::Point { "point" } else { "comma" })
    }
}

/// A number that was understood.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Number {
    /// As SQL writes it, without an exponent: `-1234.50`.
    pub plain: String,
    /// Digits after the point.
    pub fraction: usize,
    /// What stood before or behind it: a currency, a percent sign, a unit.
    pub unit: String,
    /// It begins with zeros or a plus sign, as codes and telephone numbers do.
    pub code: bool,
    /// An exponent hides digits: `1.23457E+12`.
    pub cut: bool,
    /// Its digits are grouped like a telephone number (`555 100`), an address (`10.100.200`) or a list (`101,102,103`).
    pub grouped: bool,
    /// Parentheses or a trailing minus make it negative.
    pub accounting_sign: bool,
}

/// Most places that an exponent may move the point.
const EXPONENT_MAX: i64 = 400;

/// Digits that a spreadsheet keeps of a number that is typed in.
const SPREADSHEET_DIGITS: usize = 15;

/// Spaces that stand between thousands.
const SPACES: [char; 4] = [' ', '\u{a0}', '\u{202f}', '\u{2009}'];

const CURRENCIES: [&str; 20] =
    ["€", "$", "£", "¥", "₹", "₽", "₩", "₺", "₴", "zł", "Kč", "kr", "CHF", "EUR", "USD", "GBP", "JPY", "CNY", "Fr.", "R$"];

/// Whether `text` is the sign or the code of a currency.
pub(crate) fn is_currency(text: &str) -> bool {
    CURRENCIES.contains(&text)
}

/// SQL's spelling of the infinities and NaN that R, Python and PostgreSQL write.
pub(crate) fn not_finite(text: &str) -> Option<&'static str> {
    match text {
        "NaN" | "nan" => Some("NaN"),
        "Inf" | "inf" | "Infinity" => Some("Infinity"),
        "-Inf" | "-inf" | "-Infinity" => Some("-Infinity"),
        _ => None,
    }
}

impl Number {
    /// Reads a cell. `decimal` and `unit` apply only if the file does not store the cell as a number.
    pub(crate) fn of_cell(cell: &Cell, decimal: Decimal, unit: &str) -> Option<Number> {
        match cell.form {
            Form::Written | Form::Verbatim => Number::read(&cell.text, decimal, unit),
            Form::Number => Number::read(&cell.text, Decimal::Point, "").map(|number| Number { code: false, cut: false, ..number }),
            Form::Float => {
                let (digits, unit) = cell.text.split_once(' ').unwrap_or((&cell.text, ""));
                let number = Number::read(digits, Decimal::Point, "")?;
                Some(Number { unit: unit.to_owned(), cut: number.whole_digits() > SPREADSHEET_DIGITS, ..number })
            }
            Form::Text if cell.text.bytes().all(|byte| byte.is_ascii_digit() || matches!(byte, b'-' | b'.')) => {
                Number::read(&cell.text, Decimal::Point, "")
            }
            _ => None,
        }
    }

    /// Reads `text`. `unit`: what the column's name says that it is in; that may stand behind the number.
    pub fn read(text: &str, decimal: Decimal, unit: &str) -> Option<Number> {
        // Most cells of most files are words.
        if !text.bytes().any(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let mut number = Number::default();
        let (mut rest, mut negative) = (text.trim(), false);
        if let Some(inner) = rest.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) {
            (rest, negative, number.accounting_sign) = (inner.trim(), true, true);
        }
        (rest, number.unit) = without_unit(rest, unit);
        for sign in ['-', '\u{2212}'] {
            let signed = rest.strip_prefix(sign).or_else(|| rest.strip_suffix(sign));
            if let Some(unsigned) = signed {
                if negative {
                    return None;
                }
                number.accounting_sign = rest.ends_with(sign);
                (rest, negative) = (unsigned.trim(), true);
                break;
            }
        }
        if number.unit.is_empty() {
            (rest, number.unit) = without_unit(rest, unit);
        }
        if let Some(unsigned) = rest.strip_prefix('+') {
            (rest, number.code) = (unsigned, true);
        }
        number.digits(rest, decimal, negative)?;
        Some(number)
    }

    fn digits(&mut self, text: &str, decimal: Decimal, negative: bool) -> Option<()> {
        let text_has_sign = text.contains(['+', '-']);
        let capital_exponent = text.contains('E');
        // `3.` is an ordinal number.
        self.code |= text.ends_with(['.', ',']);
        let (text, exponent) = match text.split_once(['e', 'E']) {
            Some((mantissa, exponent)) => {
                (mantissa, Some(exponent.parse::<i64>().ok().filter(|e| (-EXPONENT_MAX..=EXPONENT_MAX).contains(e))?))
            }
            None => (text, None),
        };
        let (point, comma) = if decimal == Decimal::Point { ('.', ',') } else { (',', '.') };
        let (whole, fraction) = text.split_once(point).unwrap_or((text, ""));
        if !fraction.bytes().all(|byte| byte.is_ascii_digit()) || (whole.is_empty() && fraction.is_empty()) {
            return None;
        }
        self.grouped =
            whole.contains(' ') || whole.matches('.').count() >= 2 || (whole.matches(',').count() >= 2 && whole.find(',') == Some(3));
        let whole = ungrouped(whole, comma)?;
        if exponent.is_some() && whole.len() != text.split(point).next().map_or(0, str::len) {
            return None;
        }
        // Spreadsheets write 1.2E+4; 12E4 is the number of a flat, or of a part.
        let bare = exponent.is_some() && fraction.is_empty() && !text_has_sign;
        self.code |= bare || (whole.len() > 1 && whole.starts_with('0'));
        let digits = format!("{whole}{fraction}");
        let (mut places, mut digits) = (fraction.len() as i64 - exponent.unwrap_or(0), digits);
        // Excel writes numbers of twelve digits and more in this form, with six of them. R and Python write `e`, and drop no digit.
        self.cut = capital_exponent && exponent.is_some_and(|exponent| exponent >= 11) && places < 0;
        if places < 0 {
            digits.extend(std::iter::repeat_n('0', places.unsigned_abs() as usize));
            places = 0;
        }
        let places = places as usize;
        if digits.len() <= places {
            digits.insert_str(0, &"0".repeat(places + 1 - digits.len()));
        }
        let (whole, fraction) = digits.split_at(digits.len() - places);
        // An exponent leaves zeros behind that nobody wrote: 1.20E+1 is 12.
        let fraction = if exponent.is_some() { fraction.trim_end_matches('0') } else { fraction };
        let whole = if self.code { whole } else { whole.trim_start_matches('0') };
        let whole = if whole.is_empty() { "0" } else { whole };
        self.fraction = fraction.len();
        self.plain = format!("{}{whole}{}{fraction}", if negative { "-" } else { "" }, if fraction.is_empty() { "" } else { "." });
        Some(())
    }

    /// Whether nothing follows the point.
    pub fn is_whole(&self) -> bool {
        self.plain.split_once('.').is_none_or(|(_, fraction)| fraction.bytes().all(|byte| byte == b'0'))
    }

    /// The nearest whole number; halves go away from zero, as in PostgreSQL.
    pub fn rounded(&self) -> String {
        let up = self.plain.split_once('.').is_some_and(|(_, fraction)| fraction.starts_with(|digit: char| digit >= '5'));
        let whole = self.whole();
        match whole.trim_start_matches('-').parse::<u128>() {
            Ok(value) if up => format!("{}{}", if whole.starts_with('-') { "-" } else { "" }, value + 1),
            _ => whole.to_owned(),
        }
    }

    /// The digits before the point.
    pub fn whole(&self) -> &str {
        self.plain.split_once('.').map_or(&self.plain, |(whole, _)| whole)
    }

    /// The number of digits before the point.
    pub(crate) fn whole_digits(&self) -> usize {
        self.whole().trim_start_matches('-').len()
    }

    /// The smallest scale of `numeric` that holds it: 1 for 2.50, and -2 for 300. Zero fits every scale.
    pub fn scale(&self) -> Option<i64> {
        let last = self.plain.rfind(|c: char| matches!(c, '1'..='9'))? as i64;
        let point = self.whole().len() as i64;
        Some(if last > point { last - point } else { last + 1 - point })
    }

    /// Whether the floating-point type `F` gives all digits back.
    pub fn survives<F: std::str::FromStr + fmt::LowerExp>(&self) -> bool {
        let digits = |text: &str| text.replace(['-', '.'], "").trim_matches('0').to_owned();
        let own = digits(&self.plain);
        let Ok(float) = self.plain.parse::<F>() else { return false };
        // A program prints the shortest digits that identify a float, or a fixed number of them.
        let printed = [format!("{float:e}"), format!("{float:.*e}", own.len().clamp(1, 100) - 1)];
        printed.iter().any(|text| digits(text.split('e').next().unwrap_or_default()) == own)
    }

    /// Digits that count.
    pub fn significant(&self) -> usize {
        let digits = self.plain.trim_start_matches(['-', '0', '.']);
        let digits = if digits.contains('.') || self.fraction > 0 { digits } else { digits.trim_end_matches('0') };
        digits.bytes().filter(u8::is_ascii_digit).count()
    }
}

/// Takes a currency, a percent sign or the column's own unit away.
fn without_unit<'t>(text: &'t str, unit: &str) -> (&'t str, String) {
    for known in CURRENCIES.iter().copied().chain(["%", "‰"]).chain((!unit.is_empty()).then_some(unit)) {
        let behind = text.strip_suffix(known);
        let before = if CURRENCIES.contains(&known) { text.strip_prefix(known) } else { None };
        if let Some(rest) = behind.or(before) {
            return (rest.trim(), known.to_owned());
        }
    }
    (text, String::new())
}

/// The digits of a whole number whose thousands may stand apart.
fn ungrouped(text: &str, comma: char) -> Option<String> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(text.to_owned());
    }
    let between = text.chars().find(|c| !c.is_ascii_digit())?;
    if between != comma && !SPACES.contains(&between) && !matches!(between, '\'' | '’') {
        return None;
    }
    let groups: Vec<&str> = text.split(between).collect();
    let digits = |group: &&str| group.bytes().all(|byte| byte.is_ascii_digit());
    let fits = (1..=3).contains(&groups[0].len()) && groups[0] != "0" && groups[1..].iter().all(|group| group.len() == 3);
    (fits && groups.iter().all(digits)).then(|| groups.concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> [String; 2] {
        [Decimal::Point, Decimal::Comma].map(|decimal| Number::read(text, decimal, "kg").map_or("-".into(), |number| number.plain))
    }

    #[test]
    fn what_a_comma_means_may_be_open() {
        for (text, point, comma) in [
            ("12", "12", "12"),
            ("1,234", "1234", "1.234"),
            ("1.234", "1.234", "1234"),
            ("1,234.50", "1234.50", "-"),
            ("1.234,50", "-", "1234.50"),
            ("1,234,567", "1234567", "-"),
            ("0,123", "-", "0.123"),
            ("1234,567", "-", "1234.567"),
            ("12,5", "-", "12.5"),
            ("1 234,5", "-", "1234.5"),
            ("1\u{a0}234", "1234", "1234"),
            ("1'234.5", "1234.5", "-"),
            (".5", "0.5", "-"),
            ("12,34", "-", "12.34"),
            ("1,2,3", "-", "-"),
            ("1 2", "-", "-"),
            ("12.01.2024", "-", "-"),
        ] {
            assert_eq!(read(text), [point, comma], "{text}");
        }
    }

    #[test]
    fn signs_units_and_exponents() {
        for (text, plain) in [
            ("-12", "-12"),
            ("\u{2212}12.5", "-12.5"),
            ("(12.5)", "-12.5"),
            ("12.5-", "-12.5"),
            ("$12.50", "12.50"),
            ("-$12", "-12"),
            ("$-12", "-12"),
            ("(€12)", "-12"),
            ("12 €", "12"),
            ("45 %", "45"),
            ("12 kg", "12"),
            ("1.25E+1", "12.5"),
            ("1.2E+1", "12"),
            ("5e-3", "0.005"),
            ("12 lb", "-"),
            ("A12", "-"),
            ("12A", "-"),
            ("", "-"),
            ("-", "-"),
            ("1e999", "-"),
        ] {
            assert_eq!(read(text)[0], plain, "{text}");
        }
        let read = |text| Number::read(text, Decimal::Point, "").unwrap();
        assert!(read("1.23457E+12").cut && !read("1.2E+1").cut && !read("1.234567890123E+12").cut);
        assert!(read("00123").code && read("+49301234").code && read("12E4").code && !read("0").code && !read("0.5").code);
        assert_eq!((read("00123").plain.as_str(), read("12.00").is_whole(), read("12.01").is_whole()), ("00123", true, false));
        assert_eq!(["12.5", "-12.5", "12.49", "0.5", "-0.4"].map(|text| read(text).rounded()), ["13", "-13", "12", "1", "-0"]);
        assert_eq!((read("1200").significant(), read("0.0012").significant(), read("1.20").significant()), (2, 2, 3));
    }
}

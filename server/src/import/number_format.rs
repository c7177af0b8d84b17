//! A spreadsheet's number formats, as far as they add information to the stored number.
//!
//! | format | 1067 becomes | |
//! |---|---|---|
//! | `#,##0.00`, `0%`, `0.0E+0` | `1067` | rounding, grouping and scaling only change the display |
//! | `00000` | `01067` | leading zeros |
//! | `00-00`, `"No. "0` | `10-67`, `No. 1067` | the text of an identifier |
//! | `[$€-407] 0.00`, `0 "kg"` | `1067 €`, `1067 kg` | a unit, which must be the same throughout a column |

use super::number::is_currency;
use super::row::{Cell, Form};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Token {
    /// `0`, `#` or `?`.
    Digit(char),
    Literal(char),
}

/// A part of a format between semicolons.
#[derive(Clone, Debug, Default)]
struct Section {
    /// Such as `<=9999999`.
    condition: Option<String>,
    tokens: Vec<Token>,
    /// The `0` placeholders before the decimal point.
    zeros: usize,
    /// It has a decimal point, grouping or a currency code, so it is not for identifiers.
    quantity: bool,
    /// It shows a percentage, an exponent or a common fraction.
    scaled: bool,
    /// It shows a year or a day.
    date: bool,
}

/// A parsed format code.
#[derive(Clone, Debug, Default)]
pub(crate) struct NumberFormat(Vec<Section>);

impl NumberFormat {
    /// Parses a format code. Unknown characters count as literal text.
    pub fn parse(code: &str) -> Self {
        let code = code.replace("General", "#").replace("GENERAL", "#");
        let (mut sections, mut section, mut in_fraction) = (vec![], Section::default(), false);
        let mut characters = code.chars();
        while let Some(character) = characters.next() {
            match character {
                ';' => {
                    sections.push(std::mem::take(&mut section));
                    in_fraction = false;
                }
                '"' => section.tokens.extend(characters.by_ref().take_while(|c| *c != '"').map(Token::Literal)),
                '\\' => section.tokens.extend(characters.next().map(Token::Literal)),
                // Padding as wide as the next character, or filled with it.
                '_' | '*' => _ = characters.next(),
                '[' => section.add_bracket(&characters.by_ref().take_while(|c| *c != ']').collect::<String>()),
                '0' | '#' | '?' => {
                    section.zeros += usize::from(character == '0' && !in_fraction);
                    section.tokens.push(Token::Digit(character));
                }
                '.' => (section.quantity, in_fraction) = (true, true),
                ',' => section.quantity = true,
                '%' | 'E' | 'e' | '/' | '@' => section.scaled = true,
                'y' | 'Y' | 'd' | 'D' => section.date = true,
                other => section.tokens.push(Token::Literal(other)),
            }
        }
        sections.push(section);
        NumberFormat(sections)
    }

    /// Whether the format shows a date, and not only a time of day.
    pub(crate) fn shows_date(&self) -> bool {
        self.0.first().is_some_and(|section| section.date)
    }

    /// The cell for a number in this format. It has the fewest digits that identify the stored number.
    pub fn cell(&self, value: f64) -> Cell {
        let plain = value.to_string();
        match self.0.iter().find(|section| section.applies_to(value)) {
            Some(section) if !section.scaled => section.cell(&plain),
            _ => Cell { text: plain, form: Form::Float },
        }
    }
}

impl Section {
    /// Takes a currency such as `[$€-407]` or a condition. Colours and locales do not matter.
    fn add_bracket(&mut self, content: &str) {
        if let Some(currency) = content.strip_prefix('$') {
            let symbol = currency.split('-').next().unwrap_or_default();
            self.quantity |= !symbol.is_empty();
            self.tokens.extend(symbol.chars().map(Token::Literal));
        } else if content.starts_with(['<', '>', '=']) {
            self.condition = Some(content.to_owned());
        }
    }

    fn applies_to(&self, value: f64) -> bool {
        let Some(condition) = &self.condition else { return true };
        let bound = condition.trim_start_matches(['<', '>', '=']).trim().parse::<f64>();
        bound.is_ok_and(|bound| {
            (condition.contains('<') && value < bound)
                || (condition.contains('>') && value > bound)
                || (condition.contains('=') && value == bound)
        })
    }

    fn cell(&self, plain: &str) -> Cell {
        let is_digit = |token: &Token| matches!(token, Token::Digit(_));
        let (Some(first), Some(last)) = (self.tokens.iter().position(is_digit), self.tokens.iter().rposition(is_digit)) else {
            return Cell { text: plain.to_owned(), form: Form::Float };
        };
        let [prefix, inner, suffix] = [&self.tokens[..first], &self.tokens[first..last], &self.tokens[last..]].map(literal_text);
        // `# ##0` groups thousands.
        let has_pattern = if self.zeros <= 1 { !inner.trim().is_empty() } else { !inner.is_empty() };
        let prefix = prefix.trim_matches([' ', '+', '-']);
        let has_label = !prefix.is_empty() && !is_currency(prefix);
        if (has_pattern || has_label) && !self.quantity && plain.bytes().all(|byte| byte.is_ascii_digit()) {
            return Cell { text: self.fill(plain, first), form: Form::Written };
        }
        let (sign, digits) = plain.strip_prefix('-').map_or(("", plain), |digits| ("-", digits));
        let padding = "0".repeat(self.zeros.saturating_sub(digits.find('.').unwrap_or(digits.len())));
        let unit = format!("{prefix} {}", suffix.trim());
        Cell { text: format!("{sign}{padding}{digits} {}", unit.trim()).trim_end().to_owned(), form: Form::Float }
    }

    /// Puts digits into the placeholders from the right. The placeholder at `first` takes all that remain.
    fn fill(&self, digits: &str, first: usize) -> String {
        let (mut digits, mut reversed) = (digits.chars().rev(), vec![]);
        for (at, token) in self.tokens.iter().enumerate().rev() {
            match *token {
                Token::Literal(character) => reversed.push(character),
                Token::Digit(placeholder) => reversed.extend(digits.next().or((placeholder == '0').then_some('0'))),
            }
            if at == first {
                reversed.extend(digits.by_ref());
            }
        }
        reversed.iter().rev().collect::<String>().trim().to_owned()
    }
}

fn literal_text(tokens: &[Token]) -> String {
    tokens.iter().filter_map(|token| if let Token::Literal(character) = token { Some(*character) } else { None }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_format_adds_zeros_text_and_units_and_never_rounds() {
        let phone = r"[<=9999999]###\-####;\(###\)\ ###\-####";
        for (code, value, text) in [
            ("General", 0.1 + 0.2, "0.30000000000000004"),
            ("#,##0", 1234.56, "1234.56"),
            (r"#\ ##0", 1234.0, "1234"),
            ("0.00%", 0.45, "0.45"),
            ("00.0E+00", 5.0, "5"),
            ("# ??/??", 2.0, "2"),
            ("+0;-0;0", 5.0, "5"),
            ("#,##0 ;[Red](#,##0)", -5.0, "-5"),
            ("000000", 421.0, "000421"),
            ("00.00", -1.125, "-01.125"),
            (r"000\-00\-0000", 12_345_678.0, "012-34-5678"),
            ("\"INV-\"00", 1234.0, "INV-1234"),
            (phone, 5_550_142.0, "555-0142"),
            (phone, 2_025_550_142.0, "(202) 555-0142"),
            ("[$€-407] #,##0.00", 12.5, "12.5 €"),
            ("\"$\"0", 12.0, "12 $"),
            ("_($* #,##0.00_);_($* (#,##0.00);_($* \"-\"??_);_(@_)", -3.0, "-3 $"),
            ("General\" kg\"", 2.5, "2.5 kg"),
        ] {
            assert_eq!(NumberFormat::parse(code).cell(value).text, text, "{code}");
        }
        assert!(NumberFormat::parse("d-mmm").shows_date() && !NumberFormat::parse("[Red]h:mm \"today\"").shows_date());
    }
}

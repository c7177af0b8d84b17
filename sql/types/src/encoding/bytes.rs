//! Where characters end in a stream of bytes, and which bytes are none: PostgreSQL's rules for each encoding.

use super::Encoding;

/// What stands at the beginning of some bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    /// A character of so many bytes, whether there is one in the table or not.
    Character(usize),
    /// The beginning of one.
    Cut,
    /// Nothing that the encoding has.
    Invalid,
}

/// Single shifts of the EUC encodings: a character of another set follows.
const SHIFT_TWO: u8 = 0x8e;
const SHIFT_THREE: u8 = 0x8f;

/// Bytes of the character that begins `text`, going by its first bytes alone. `text` may be shorter.
pub(crate) fn length(encoding: Encoding, text: &[u8]) -> usize {
    let Some(&first) = text.first() else { return 0 };
    if first < 0x80 {
        return 1;
    }
    match encoding {
        Encoding::UTF8 => match first {
            0xc0..=0xdf => 2,
            0xe0..=0xef => 3,
            0xf0..=0xf7 => 4,
            _ => 1,
        },
        Encoding::EUC_JP | Encoding::EUC_KR if first == SHIFT_THREE => 3,
        Encoding::SJIS if (0xa1..=0xdf).contains(&first) => 1,
        Encoding::GB18030 if text.get(1).is_some_and(u8::is_ascii_digit) => 4,
        Encoding::EUC_JP
        | Encoding::EUC_CN
        | Encoding::EUC_KR
        | Encoding::SJIS
        | Encoding::BIG5
        | Encoding::GBK
        | Encoding::UHC
        | Encoding::GB18030 => 2,
        _ => 1,
    }
}

/// Looks at the first character of `text`, which is not empty. Not for UTF-8.
pub(crate) fn check(encoding: Encoding, text: &[u8]) -> Check {
    let length = length(encoding, text);
    if text[0] == 0 {
        return Check::Invalid;
    }
    if text.len() < length {
        return Check::Cut;
    }
    let euc = |byte: u8| (0xa1..=0xfe).contains(&byte);
    let first = text[0];
    let rest = &text[1..length];
    let valid = match encoding {
        Encoding::EUC_JP if first == SHIFT_TWO => (0xa1..=0xdf).contains(&rest[0]),
        Encoding::EUC_JP if first == SHIFT_THREE => rest.iter().copied().all(euc),
        Encoding::EUC_JP | Encoding::EUC_CN | Encoding::EUC_KR => text[..length].iter().copied().all(euc),
        Encoding::SJIS if length == 2 => matches!(first, 0x81..=0x9f | 0xe0..=0xfc) && matches!(rest[0], 0x40..=0x7e | 0x80..=0xfc),
        Encoding::GB18030 if length == 4 => (0x81..=0xfe).contains(&first) && (0x81..=0xfe).contains(&rest[1]) && rest[2].is_ascii_digit(),
        Encoding::GB18030 => (0x81..=0xfe).contains(&first) && matches!(rest[0], 0x40..=0x7e | 0x80..=0xfe),
        _ => !rest.contains(&0),
    };
    if valid { Check::Character(length) } else { Check::Invalid }
}

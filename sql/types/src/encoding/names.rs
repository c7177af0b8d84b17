//! PostgreSQL's encodings by name and number.

/// One of PostgreSQL's encodings: its number there (`pg_char_to_encoding`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Encoding(u8);

/// By number: name, and other names without their separators.
const ENCODINGS: &[(&str, &[&str])] = &[
    ("SQL_ASCII", &[]),
    ("EUC_JP", &[]),
    ("EUC_CN", &[]),
    ("EUC_KR", &[]),
    ("EUC_TW", &[]),
    ("EUC_JIS_2004", &[]),
    ("UTF8", &["unicode"]),
    ("MULE_INTERNAL", &[]),
    ("LATIN1", &["iso88591"]),
    ("LATIN2", &["iso88592"]),
    ("LATIN3", &["iso88593"]),
    ("LATIN4", &["iso88594"]),
    ("LATIN5", &["iso88599"]),
    ("LATIN6", &["iso885910"]),
    ("LATIN7", &["iso885913"]),
    ("LATIN8", &["iso885914"]),
    ("LATIN9", &["iso885915"]),
    ("LATIN10", &["iso885916"]),
    ("WIN1256", &["windows1256"]),
    ("WIN1258", &["windows1258", "abc", "tcvn", "tcvn5712", "vscii"]),
    ("WIN866", &["windows866", "alt"]),
    ("WIN874", &["windows874"]),
    ("KOI8R", &["koi8"]),
    ("WIN1251", &["windows1251", "win"]),
    ("WIN1252", &["windows1252"]),
    ("ISO_8859_5", &[]),
    ("ISO_8859_6", &[]),
    ("ISO_8859_7", &[]),
    ("ISO_8859_8", &[]),
    ("WIN1250", &["windows1250"]),
    ("WIN1253", &["windows1253"]),
    ("WIN1254", &["windows1254"]),
    ("WIN1255", &["windows1255"]),
    ("WIN1257", &["windows1257"]),
    ("KOI8U", &[]),
    ("SJIS", &["shiftjis", "mskanji", "win932", "windows932"]),
    ("BIG5", &["win950", "windows950"]),
    ("GBK", &["win936", "windows936"]),
    ("UHC", &["win949", "windows949"]),
    ("GB18030", &[]),
    ("JOHAB", &[]),
    ("SHIFT_JIS_2004", &[]),
];

fn plain(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

impl Encoding {
    /// Bytes without a meaning of their own: they pass as they are.
    pub const SQL_ASCII: Encoding = Encoding(0);
    /// The server's own.
    pub const UTF8: Encoding = Encoding(6);

    pub(super) const EUC_JP: Encoding = Encoding(1);
    pub(super) const EUC_CN: Encoding = Encoding(2);
    pub(super) const EUC_KR: Encoding = Encoding(3);
    pub(super) const SJIS: Encoding = Encoding(35);
    pub(super) const BIG5: Encoding = Encoding(36);
    pub(super) const GBK: Encoding = Encoding(37);
    pub(super) const UHC: Encoding = Encoding(38);
    pub(super) const GB18030: Encoding = Encoding(39);

    /// The encoding of this name. Only letters and digits count: `utf-8`, `'UTF8'` and `Utf_8` are the same.
    pub fn named(name: &str) -> Option<Self> {
        let wanted = plain(name);
        let found = ENCODINGS.iter().position(|(name, others)| plain(name) == wanted || others.contains(&wanted.as_str()))?;
        u8::try_from(found).ok().map(Encoding)
    }

    /// The encoding of this number.
    pub fn numbered(number: i32) -> Option<Self> {
        u8::try_from(number).ok().filter(|number| usize::from(*number) < ENCODINGS.len()).map(Encoding)
    }

    /// PostgreSQL's number.
    pub fn number(self) -> u8 {
        self.0
    }

    /// PostgreSQL's name.
    pub fn name(self) -> &'static str {
        ENCODINGS[usize::from(self.0)].0
    }

    /// Whether text in it is not converted at all.
    pub fn passes(self) -> bool {
        self == Encoding::UTF8 || self == Encoding::SQL_ASCII
    }

    /// Reads its table, if it has one: that takes some milliseconds, once.
    pub fn prepare(self) {
        if !self.passes() {
            super::table::of(self);
        }
    }

    /// Whether text in it can be converted to the server's encoding and back.
    pub fn is_convertible(self) -> bool {
        self.passes() || super::table::exists(self)
    }
}

//! The smallest workbook that a spreadsheet opens, for tests: a ZIP archive of a few XML files, not compressed.

/// A sheet.
#[derive(Clone, Debug)]
pub struct Sheet {
    name: String,
    hidden: bool,
    xml: String,
    merged: String,
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

/// A spreadsheet's number of a day.
fn serial(date: &str) -> Option<i64> {
    let mut parts = date.splitn(3, '-').map(|part| part.parse::<i64>().ok());
    let (year, month, day) = (parts.next()??, parts.next()??, parts.next()??);
    // Days since 1970, counting years from March.
    let (year, month) = if month < 3 { (year - 1, month + 9) } else { (year, month - 3) };
    let days = year * 365 + year / 4 - year / 100 + year / 400 + (month * 153 + 2) / 5 + day - 1 - 719_468;
    Some(days + 25_569)
}

impl Sheet {
    /// With these rows, the first of which are names. Which columns hold numbers and dates.
    pub fn new(name: &str, rows: &[Vec<String>], numbers: &[usize], dates: &[usize]) -> Self {
        let mut xml = String::new();
        for (row, cells) in rows.iter().enumerate() {
            xml += &format!("<row r=\"{}\">", row + 1);
            for (column, text) in cells.iter().enumerate().filter(|(_, text)| !text.is_empty()) {
                let place = format!("{}{}", char::from(b'A' + column as u8), row + 1);
                let serial = serial(text).filter(|_| dates.contains(&column));
                xml += &match serial {
                    Some(day) => format!("<c r=\"{place}\" s=\"1\"><v>{day}</v></c>"),
                    None if text.starts_with('#') => format!("<c r=\"{place}\" t=\"e\"><v>{text}</v></c>"),
                    None if numbers.contains(&column) && text.parse::<f64>().is_ok() => format!("<c r=\"{place}\"><v>{text}</v></c>"),
                    None => format!("<c r=\"{place}\" t=\"inlineStr\"><is><t xml:space=\"preserve\">{}</t></is></c>", escaped(text)),
                };
            }
            xml += "</row>";
        }
        Sheet { name: name.into(), hidden: false, xml, merged: String::new() }
    }

    /// The same sheet, hidden.
    pub fn hidden(self) -> Self {
        Sheet { hidden: true, ..self }
    }

    /// These cells are one.
    pub fn merged(self, cells: &str) -> Self {
        Sheet { merged: format!("<mergeCells count=\"1\"><mergeCell ref=\"{cells}\"/></mergeCells>"), ..self }
    }
}

const MAIN: &str = "http://schemas.openxmlformats.org/spreadsheetml/2006/main";
const OFFICE: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
const PACKAGE: &str = "http://schemas.openxmlformats.org/package/2006";
const SHEET_TYPE: &str = "application/vnd.openxmlformats-officedocument.spreadsheetml";

/// A workbook with the columns `id` and `v`. Each cell of `v` is given as its format code and its XML content.
pub(crate) fn formatted(cells: &[(&str, &str)], is_1904: bool) -> Vec<u8> {
    let mut sheet = Sheet::new("Data", &[vec!["id".into(), "v".into()]], &[], &[]);
    for (at, (_, content)) in cells.iter().enumerate() {
        let row = at + 2;
        sheet.xml += &format!("<row r=\"{row}\"><c r=\"A{row}\"><v>{at}</v></c><c r=\"B{row}\" s=\"{row}\">{content}</c></row>");
    }
    package(&[sheet], &cells.iter().map(|(code, _)| *code).collect::<Vec<_>>(), is_1904)
}

/// The file.
pub fn file(sheets: &[Sheet]) -> Vec<u8> {
    package(sheets, &[], false)
}

/// Style 0 is general, style 1 is a date (format 14), and the others have these format codes.
fn styles(codes: &[&str]) -> String {
    let ids = 164..164 + codes.len();
    let format = |(id, code): (usize, &&str)| format!("<numFmt numFmtId=\"{id}\" formatCode=\"{}\"/>", escaped(code));
    let formats = ids.clone().zip(codes).map(format).collect::<Vec<_>>().concat();
    let styles = [0, 14].into_iter().chain(ids).map(|id| format!("<xf numFmtId=\"{id}\"/>")).collect::<Vec<_>>().concat();
    format!("<styleSheet xmlns=\"{MAIN}\"><numFmts>{formats}</numFmts><cellXfs>{styles}</cellXfs></styleSheet>")
}

fn package(sheets: &[Sheet], codes: &[&str], is_1904: bool) -> Vec<u8> {
    let all = |each: &dyn Fn(usize, &Sheet) -> String| sheets.iter().enumerate().map(|(at, sheet)| each(at + 1, sheet)).collect::<String>();
    let relation = |id: &str, kind: &str, target: &str| format!("<Relationship Id=\"{id}\" Type=\"{OFFICE}/{kind}\" Target=\"{target}\"/>");
    let state = |sheet: &Sheet| if sheet.hidden { " state=\"hidden\"" } else { "" };
    let mut files = vec![
        (
            "[Content_Types].xml".to_owned(),
            format!(
                "<Types xmlns=\"{PACKAGE}/content-types\"><Default Extension=\"rels\" ContentType=\"application/vnd.openxmlformats-package.relationships+xml\"/>\
                 <Default Extension=\"xml\" ContentType=\"application/xml\"/><Override PartName=\"/xl/workbook.xml\" ContentType=\"{SHEET_TYPE}.sheet.main+xml\"/>{}</Types>",
                all(&|at, _| format!("<Override PartName=\"/xl/worksheets/sheet{at}.xml\" ContentType=\"{SHEET_TYPE}.worksheet+xml\"/>"))
            ),
        ),
        (
            "_rels/.rels".to_owned(),
            format!(
                "<Relationships xmlns=\"{PACKAGE}/relationships\">{}</Relationships>",
                relation("r", "officeDocument", "xl/workbook.xml")
            ),
        ),
        (
            "xl/workbook.xml".to_owned(),
            format!(
                "<workbook xmlns=\"{MAIN}\" xmlns:r=\"{OFFICE}\"><workbookPr date1904=\"{}\"/><sheets>{}</sheets></workbook>",
                u8::from(is_1904),
                all(&|at, sheet| format!("<sheet name=\"{}\" sheetId=\"{at}\"{} r:id=\"s{at}\"/>", escaped(&sheet.name), state(sheet)))
            ),
        ),
        (
            "xl/_rels/workbook.xml.rels".to_owned(),
            format!(
                "<Relationships xmlns=\"{PACKAGE}/relationships\">{}{}</Relationships>",
                all(&|at, _| relation(&format!("s{at}"), "worksheet", &format!("worksheets/sheet{at}.xml"))),
                relation("styles", "styles", "styles.xml")
            ),
        ),
        ("xl/styles.xml".to_owned(), styles(codes)),
    ];
    for (at, sheet) in sheets.iter().enumerate() {
        let xml = format!("<worksheet xmlns=\"{MAIN}\"><sheetData>{}</sheetData>{}</worksheet>", sheet.xml, sheet.merged);
        files.push((format!("xl/worksheets/sheet{}.xml", at + 1), xml));
    }
    zip(&files)
}

/// An archive of files that are stored as they are.
fn zip(files: &[(String, String)]) -> Vec<u8> {
    let (mut out, mut directory) = (vec![], vec![]);
    for (name, text) in files {
        let offset = out.len() as u32;
        let size = (text.len() as u32).to_le_bytes();
        // Version, flags, method, time, date (1980-01-01), checksum, both sizes, lengths of name and extra field.
        let mut entry = vec![20, 0, 0, 0, 0, 0, 0, 0, 0x21, 0];
        entry.extend(crc32fast::hash(text.as_bytes()).to_le_bytes());
        entry.extend([size, size].concat());
        entry.extend((name.len() as u16).to_le_bytes());
        entry.extend([0, 0]);
        out.extend(b"PK\x03\x04");
        out.extend(&entry);
        out.extend(name.as_bytes());
        out.extend(text.as_bytes());
        directory.extend(b"PK\x01\x02\x14\0");
        directory.extend(&entry);
        directory.extend([0; 10]);
        directory.extend(offset.to_le_bytes());
        directory.extend(name.as_bytes());
    }
    let (count, start) = ((files.len() as u16).to_le_bytes(), out.len() as u32);
    out.extend(&directory);
    out.extend(b"PK\x05\x06\0\0\0\0");
    out.extend([count, count].concat());
    out.extend((directory.len() as u32).to_le_bytes());
    out.extend(start.to_le_bytes());
    out.extend([0, 0]);
    out
}

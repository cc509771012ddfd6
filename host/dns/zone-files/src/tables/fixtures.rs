//! Small workbooks for tests.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail like tests")]

use std::io::{Cursor, Write as _};

use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipArchive, ZipWriter};

const RELATIONS: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";

/// Builds an xlsx with these sheets, each given as a name and lines of comma-separated cells. As in a spreadsheet, a
/// cell that parses as a number is stored as one. A sheet whose name begins with `~` is hidden.
pub fn xlsx(sheets: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    let mut add = |name: &str, root: &str, content: &str| {
        let options = SimpleFileOptions::default().compression_method(CompressionMethod::Deflated);
        archive.start_file(name, options).unwrap();
        write!(archive, "<{root} xmlns:r='{RELATIONS}'>{content}</{root}>").unwrap();
    };
    let relation = |id: usize, kind: &str, target: &str| {
        format!("<Relationship Id='r{id}' Type='{RELATIONS}/{kind}' Target='{target}'/>")
    };
    let (mut listed, mut relations, mut strings) = (String::new(), String::new(), Vec::new());
    for (id, (name, rows)) in sheets.iter().enumerate() {
        let state = match name.starts_with('~') {
            true => "hidden",
            false => "visible",
        };
        let target = format!("worksheets/sheet{id}.xml");
        listed += &format!("<sheet name='{name}' state='{state}' r:id='r{id}'/>");
        relations += &relation(id, "worksheet", &target);
        let cells = sheet_data(rows, &mut strings);
        add(&format!("xl/{target}"), "worksheet", &cells);
    }
    let workbook = relation(0, "officeDocument", "xl/workbook.xml");
    add("_rels/.rels", "Relationships", &workbook);
    add("xl/_rels/workbook.xml.rels", "Relationships", &relations);
    add("xl/sharedStrings.xml", "sst", &strings.concat());
    let listed = format!("<sheets>{listed}</sheets>");
    add("xl/workbook.xml", "workbook", &listed);
    archive.finish().unwrap().into_inner()
}

/// An xlsx of one empty sheet, in whose ZIP archive the file `name` has this content.
pub fn xlsx_with_part(name: &str, content: &[u8]) -> Vec<u8> {
    let mut others = ZipArchive::new(Cursor::new(xlsx(&[("a", "")]))).unwrap();
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for index in 0..others.len() {
        let part = others.by_index(index).unwrap();
        if part.name_raw() != name.as_bytes() {
            archive.raw_copy_file(part).unwrap();
        }
    }
    let options = SimpleFileOptions::default().compression_method(CompressionMethod::Deflated);
    archive.start_file(name, options).unwrap();
    archive.write_all(content).unwrap();
    archive.finish().unwrap().into_inner()
}

fn sheet_data(rows: &str, strings: &mut Vec<String>) -> String {
    let mut xml = "<sheetData>".to_owned();
    for row in rows.lines() {
        xml += "<row>";
        for cell in row.split(',') {
            if cell.parse::<f64>().is_ok() {
                xml += &format!("<c><v>{cell}</v></c>");
            } else {
                xml += &format!("<c t='s'><v>{}</v></c>", strings.len());
                strings.push(format!("<si><t>{cell}</t></si>"));
            }
        }
        xml += "</row>";
    }
    xml + "</sheetData>"
}

//! The header of a table, which gives the meaning of each column.
//!
//! The following header rows were seen in vendors' exports that users have published, and in programs that read such
//! exports:
//!
//! ```text
//! Alibaba          记录类型,主机记录,解析线路,记录值,MX优先级,TTL值,状态(暂停/正常),备注     also 状态(启用/暂停)
//! DNSPod           主机|类型|线路|记录值|MX优先级|权重|TTL|备注|状态|最后操作时间              rows have tabs
//! DNSPod, English  Type,Host,Split Zone,Value,MX,TTL,Remarks
//! ```
//!
//! The parser also accepts column names that were not seen in real exports. Those are guessed from the wording of the
//! vendors' consoles.

use portolan_types::{Message, message};

use crate::tables::{Row, Sheet, TableError, column_letters, read_delimited};

pub(crate) fn no_header() -> Message {
    message!(
        "import-table-not-zone-file-no",
        "this is a table, not a zone file, and no row names its columns; it needs a header with name, type and value (主机记录, 记录类型, 记录值)"
    )
}

/// How many lines at the start of a text are searched for the header.
const FIRST_LINES: usize = 50;

/// The meaning of a table's column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Column {
    Name,
    Type,
    Value,
    Line,
    Ttl,
    Priority,
    Weight,
    Status,
    /// The zone, in a table of several zones. If the table has no name column, this column holds the record names.
    Domain,
    SetId,
    Adopt,
    Remark,
}

/// The header texts by which each column of a table of DNS records is recognised, in the normalized form that [`plain`]
/// returns.
const NAMES: [(Column, &str); 12] = [
    (
        Column::Name,
        "name host hostname hostrecord recordname subdomain rr 主机记录 主机 主机名 子域名 名称 记录名 记录名称 主機記錄 主機紀錄",
    ),
    (Column::Type, "type recordtype 记录类型 类型 記錄類型 紀錄類型"),
    (Column::Value, "value recordvalue content data 记录值 值 記錄值 紀錄值"),
    (Column::Line, "line splitzone recordline linetype 线路 线路类型 記錄線路 線路 線路類型"),
    (Column::Ttl, "ttl ttlvalue ttlperiod ttl值 ttl时间"),
    (Column::Priority, "mx mxpriority priority mx优先级 优先级 mx優先級"),
    (Column::Weight, "weight 权重 权重值 權重"),
    (
        Column::Status,
        "status state enabled recordstatus 状态 启用状态 记录状态 解析状态 是否启用 狀態",
    ),
    (Column::Domain, "domain domainname zone 域名 主域名 所属域名"),
    (Column::SetId, "setid"),
    (Column::Adopt, "adopt"),
    (Column::Remark, "remark remarks 备注 備註"),
];

/// The header texts that Alibaba's exports use for the column with the ISP line.
const ALIBABAS_LINE: &str = "解析线路 解析请求来源 请求来源 解析線路 ispline line/isp requestsource dnsrequestsource querysource resolutionline";

/// Which DNS vendor a table of records comes from, which decides how its ISP lines are named.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    Portolan,
    Alibaba,
    /// A table from DNSPod, or one that a person wrote.
    Other,
}

/// The header of a table.
#[derive(Debug)]
pub(super) struct Header<'a> {
    pub(super) row: &'a Row,
    /// The meaning of each cell in the header row; `None` for a column that is not imported.
    pub(super) columns: Vec<Option<Column>>,
    pub(super) dialect: Dialect,
}

impl<'a> Header<'a> {
    /// Recognises a row as a header. `None` unless it names at least three known columns, including the type or the
    /// value.
    pub(super) fn of(row: &'a Row) -> Option<Self> {
        // A row with a number, such as a record's TTL, is not a header. Test that first, because this runs for every
        // row, and it is quicker than looking up all column names.
        let is_number = |text: &str| text.parse::<u32>().is_ok();
        if row.cells.iter().any(|cell| is_number(&cell.text)) {
            return None;
        }
        let (mut columns, mut dialect) = (Vec::new(), Dialect::Other);
        for name in row.cells.iter().map(|cell| plain(&cell.text)) {
            let is_in = |names: &str| names.split(' ').any(|known| known == name);
            columns.push(if is_in(ALIBABAS_LINE) {
                dialect = Dialect::Alibaba;
                Some(Column::Line)
            } else {
                NAMES.iter().find(|(_, names)| is_in(names)).map(|it| it.0)
            });
        }
        let mut header = Self { row, columns, dialect };
        if let (None, Some(index)) = (header.index(Column::Name), header.index(Column::Domain)) {
            header.columns[index] = Some(Column::Name);
        }
        if header.has(Column::SetId) && header.has(Column::Adopt) {
            header.dialect = Dialect::Portolan;
        }
        let named = NAMES.iter().filter(|(column, _)| header.has(*column));
        (named.count() >= 3 && (header.has(Column::Type) || header.has(Column::Value)))
            .then_some(header)
    }

    pub(super) fn index(&self, column: Column) -> Option<usize> {
        self.columns.iter().position(|it| *it == Some(column))
    }

    pub(super) fn has(&self, column: Column) -> bool {
        self.index(column).is_some()
    }

    /// Why the header cannot be used: a required column is missing, or two columns mean the same.
    pub(super) fn flaw(&self) -> Option<Message> {
        for (column, name) in [
            (Column::Name, message!("import-name", "`name` (主机记录)")),
            (Column::Type, message!("import-type", "`type` (记录类型)")),
            (Column::Value, message!("import-value", "`value` (记录值)")),
        ] {
            if !self.has(column) {
                return Some(message!(
                    "import-header-no-column",
                    "the header has no column {name}"
                ));
            }
        }
        self.columns.iter().enumerate().find_map(|(index, column)| {
            let first = self.index((*column)?).filter(|first| *first != index)?;
            let (first, second) = (column_letters(first), column_letters(index));
            Some(message!(
                "import-columns-mean-same",
                "the columns {first} and {second} mean the same; delete one of them"
            ))
        })
    }
}

/// Normalizes a header cell: removes case, spaces, a mark for "required", and an explanation in brackets.
fn plain(name: &str) -> String {
    let name = name.split(['(', '（', '[', '\n']).next().unwrap_or_default();
    let kept = name.chars().filter(|it| it.is_alphanumeric() || *it == '/');
    kept.flat_map(char::to_lowercase).collect()
}

/// Splits a delimited text into cells. `None` if no delimiter gives a recognisable header.
pub(crate) fn delimited_sheet(text: &str) -> Option<Result<Sheet, TableError>> {
    let mut lines = text.split('\n').take(FIRST_LINES).enumerate();
    let (index, delimiter, header) = lines.find_map(|(index, line)| {
        // Do not take a zone file's comment for a header, even if it names columns.
        let is_comment =
            line.trim_start_matches(';').starts_with([' ', '\t']) && line.starts_with(';');
        let delimiters: &[u8] = match (is_comment, line.starts_with(';')) {
            (true, _) => b"",
            (_, true) => b";",
            _ => b",\t;|",
        };
        delimiters.iter().find_map(|delimiter| {
            let row = read_delimited(line, *delimiter).ok()?.rows.pop()?;
            Header::of(&row).is_some().then_some((index, *delimiter, row))
        })
    })?;
    let next = text.split('\n').skip(index + 1).find(|it| !it.trim().is_empty());
    let next = next.unwrap_or_default();
    if delimiter != b'|' || next.matches('|').count() >= 2 && !next.contains('\t') {
        return Some(read_delimited(text, delimiter));
    }
    // DNSPod separates only its header with `|`, and its rows with tabs or spaces.
    let sheet = read_delimited(text, if next.contains('\t') { b'\t' } else { b' ' });
    Some(sheet.map(|mut sheet| {
        if let Some(row) = sheet.rows.iter_mut().find(|row| row.number == index + 1) {
            row.cells = header.cells;
        }
        sheet
    }))
}

/// Whether a text that does not parse as a zone file was probably meant to be a table.
pub(crate) fn resembles_table(text: &str) -> bool {
    let is_row = |line: &str| {
        let first = line.split_whitespace().next().unwrap_or_default();
        let is_header = ["记录类型", "主机记录"].iter().any(|name| line.contains(name));
        let has_cells = [',', ';'].iter().any(|it| first.matches(*it).count() > 1);
        !first.starts_with(';') && (is_header || has_cells)
    };
    text.lines().take(10).any(is_row)
}

//! The kinds of text, and what is particular to each.

/// The kind of a text file. It determines the size limit, and who refuses bytes that cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A configuration file, up to 1 MiB. [`decode_with_comments`](crate::text::decode_with_comments) tolerates
    /// comments in any encoding.
    Configuration,
    /// A zone file, up to 64 MiB. Its parser refuses values with [`UNDECODED`](crate::text::UNDECODED).
    Zone,
    /// A table from a spreadsheet, up to 64 MiB. It may be in GBK. Its parser refuses values as that of a zone does.
    Table,
    /// A file that maps IP networks to ISP lines, up to 64 MiB. Its parser refuses values as that of a zone does.
    Lines,
    /// A JSON document, up to 64 MiB.
    Json,
    /// One JSON document per line, up to 4 GiB.
    JsonLines,
    /// Keys and certificates, up to 4 MiB. They are ASCII; the remarks around them may be in any encoding.
    Key,
    /// A password or a token, up to 1 MiB. [`SecretText`](crate::text::SecretText) reads it.
    Secret,
}

impl Kind {
    /// The size limit of a file of this kind, in bytes before decoding.
    pub const fn limit(self) -> u64 {
        let mebibytes = match self {
            Self::Configuration | Self::Secret => 1,
            Self::Key => 4,
            Self::Zone | Self::Table | Self::Lines | Self::Json => 64,
            Self::JsonLines => 4096,
        };
        mebibytes << 20
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Configuration => "a configuration file",
            Self::Zone => "a zone file",
            Self::Table => "a table",
            Self::Lines => "a lines file",
            Self::Json => "a JSON document",
            Self::JsonLines => "a file of JSON lines",
            Self::Key => "a file of keys or certificates",
            Self::Secret => "a secret",
        }
    }
}

//! Translates DNS line codes between Portolan and a service.

use crate::{
    dns::{DnsLine, Error},
    sets::DEFAULT_LINE,
};

/// The codes that mean the same at every provider: clients on no other line, China Telecom, China
/// Unicom, China Mobile, the education network, and clients outside mainland China.
pub const SHARED: [&str; 6] = [DEFAULT_LINE, "CT", "CU", "CMCC", "CNEdu", "OverSea"];

/// A service's codes for the lines of [`SHARED`], in the same order. Any other code is the service's own
/// and stays as it is.
///
/// ```
/// # use portolan_plugin::lines::Codes;
/// const LINES: Codes = Codes(["0", "telecom", "unicom", "mobile", "edu", "abroad"]);
/// assert_eq!(LINES.theirs("CMCC"), "mobile");
/// assert_eq!(LINES.ours("abroad"), "OverSea");
/// assert_eq!(LINES.theirs("unicom_hainan"), "unicom_hainan");
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Codes(pub [&'static str; 6]);

impl Codes {
    /// Converts Portolan's code for an ISP line to the DNS vendor's code.
    pub fn theirs<'a>(&self, code: &'a str) -> &'a str {
        let place = SHARED.iter().position(|ours| *ours == code);
        place.map_or(code, |place| self.0[place])
    }

    /// Translates one of the DNS service's ISP line codes to Portolan's code.
    pub fn ours<'a>(&self, code: &'a str) -> &'a str {
        let place = self.0.iter().position(|theirs| *theirs == code);
        place.map_or(code, |place| SHARED[place])
    }

    /// Converts the DNS service's line codes and labels to the result of [`Provider::lines`](crate::Provider::lines).
    /// The default line comes first, and each line appears once.
    pub fn list(&self, lines: Vec<(String, String)>) -> Vec<DnsLine> {
        let mut listed =
            vec![DnsLine { code: DEFAULT_LINE.to_owned(), label: "Default".to_owned() }];
        for (code, label) in lines {
            let code = self.ours(&code).to_owned();
            if listed.iter().all(|line| line.code != code) {
                listed.push(DnsLine { code, label });
            }
        }
        listed
    }
}

/// Passes on the result of listing an account's custom lines, but turns a refusal into an empty list. An edition or
/// access key without custom lines can still use the other lines.
pub fn custom<T>(listed: Result<Vec<T>, Error>) -> Result<Vec<T>, Error> {
    match listed {
        Err(Error::Auth(_) | Error::Invalid(_) | Error::NotFound(_)) => Ok(Vec::new()),
        listed => listed,
    }
}

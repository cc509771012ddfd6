//! The hierarchy of ISP and regional lines (`CT-gd` lies within `CT`), with codes that mean the same at every provider.
//!
//! ```text
//! CT-gd → CT → country-CN → default
//! country-US-WA → country-US → continent-NA → OverSea → default
//! ```
//!
//! Country and continent codes have a prefix, because `CU` is also Cuba, and `AS`, `AF`, `NA` and `SA` are both
//! countries and continents. Any other code is a provider's own, and lies directly within `default`.

use crate::LineCode;
use crate::places::{self, CONTINENTS, ISPS, PROVINCES};

const COUNTRY: &str = "country-";
const CONTINENT: &str = "continent-";
const MAINLAND: &str = "country-CN";
const OVERSEA: &str = "OverSea";

impl LineCode {
    /// The line of an ISP of mainland China, by its code in any case or by a name such as `电信` or `China Telecom`.
    pub fn of_isp(name: &str) -> Option<Self> {
        let is_it = |word: &&str| word.eq_ignore_ascii_case(name);
        let mut isps = ISPS.iter();
        let (code, _) = isps.find(|(code, names)| is_it(code) || names.iter().any(is_it))?;
        Self::parse(code).ok()
    }

    /// The line of an ISP within a province, which is given by its ISO 3166-2 letters or by a name such as `广东`,
    /// `广东省` or `Guangdong`. None if either is unknown.
    pub fn of_province(isp: &str, province: &str) -> Option<Self> {
        let (isp, province) = (Self::of_isp(isp)?, places::province(province)?);
        Self::parse(&format!("{isp}-{province}")).ok()
    }

    /// The line of a country or territory, by its two letters of ISO 3166-1 in any case.
    pub fn of_country(letters: &str) -> Option<Self> {
        let letters = letters.to_ascii_uppercase();
        places::continent_of(&letters)?;
        Self::parse(&format!("{COUNTRY}{letters}")).ok()
    }

    /// The line of a continent, by its two letters in any case: AF, AN, AS, EU, NA, OC or SA.
    pub fn of_continent(letters: &str) -> Option<Self> {
        let code = format!("{CONTINENT}{letters}");
        let mut all = CONTINENTS.iter();
        Self::parse(all.find(|it| it.eq_ignore_ascii_case(&code))?).ok()
    }

    /// All lines of provinces, continents and countries.
    pub fn all_nested() -> impl Iterator<Item = Self> {
        let provinces = ISPS.iter().flat_map(|(isp, _)| {
            let of_isp = move |(code, ..): &(&str, &str, &str)| Self::of_province(isp, code);
            PROVINCES.iter().filter_map(of_isp)
        });
        let continents = CONTINENTS.iter().filter_map(|it| Self::parse(it).ok());
        let countries = places::countries().filter_map(Self::of_country);
        provinces.chain(continents).chain(countries)
    }

    /// Whether this is the line of a province, a continent, a country or a part of a country. Unlike the common ISP
    /// lines of [`LineCode::is_known`], these count as supported only if a DNS provider lists them explicitly.
    pub fn is_nested(&self) -> bool {
        !self.is_known() && (self.as_str() == MAINLAND || self.enclosing().is_some())
    }

    /// The line that answers this line's clients if this line has no records. Only `default` has no parent.
    pub fn parent(&self) -> Option<Self> {
        match self.enclosing() {
            Some(code) => Self::parse(code).ok(),
            None => (!self.is_default()).then(Self::default_line),
        }
    }

    /// The lines that contain this one, nearest first and ending in `default`.
    pub fn ancestors(&self) -> impl Iterator<Item = Self> + use<> {
        std::iter::successors(self.parent(), Self::parent)
    }

    /// This line and then its ancestors: the order in which an answer is looked for.
    pub fn lineage(&self) -> impl Iterator<Item = Self> + use<> {
        std::iter::successors(Some(self.clone()), Self::parent)
    }

    /// Whether this is the line `other` or lies within it.
    pub fn is_within(&self, other: &Self) -> bool {
        self.lineage().any(|line| line == *other)
    }

    /// Guesses which nested ISP line (a province, country or continent) a person means by `ct-GD`, `CT_guangdong`,
    /// `广东电信` or `JP`. Such a word may also be a provider's own code. So use this only as a hint when no provider has
    /// the code.
    pub fn probably_meant(&self) -> Option<Self> {
        let word = self.as_str();
        let meant = match word.split_once(['-', '_']) {
            Some((kind, rest)) if kind.eq_ignore_ascii_case("country") => Self::of_country(rest),
            Some((kind, rest)) if kind.eq_ignore_ascii_case("continent") => {
                Self::of_continent(rest)
            }
            Some((isp, province)) => Self::of_province(isp, province),
            None if self.is_known() => None,
            None if word.is_ascii() => Self::of_continent(word).or_else(|| Self::of_country(word)),
            None => (word.char_indices())
                .map(|(at, _)| word.split_at(at))
                .find_map(|(province, isp)| Self::of_province(isp, province)),
        };
        meant.filter(|meant| meant != self)
    }

    /// The code of the parent line, unless that is `default`. It does not allocate, because every DNS query calls it.
    fn enclosing(&self) -> Option<&str> {
        let code = self.as_str();
        let is_isp = |word| ISPS.iter().any(|(isp, _)| *isp == word);
        let Some((first, rest)) = code.split_once('-') else {
            return is_isp(code).then_some(MAINLAND);
        };
        if is_isp(first) {
            return PROVINCES.iter().any(|it| it.0 == rest).then_some(first);
        }
        let Some(country) = code.strip_prefix(COUNTRY) else {
            return CONTINENTS.contains(&code).then_some(OVERSEA);
        };
        match country.split_once('-') {
            Some((letters, part)) => {
                let is_plain = |it: u8| it.is_ascii_uppercase() || it.is_ascii_digit();
                let is_part = (1..=3).contains(&part.len()) && part.bytes().all(is_plain);
                places::continent_of(letters).filter(|_| is_part)?;
                code.get(..COUNTRY.len() + letters.len())
            }
            // Mainland China's parent is `default`, not Asia, because Asia lies within `OverSea`.
            None if code == MAINLAND => None,
            None => places::continent_of(country),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn line(code: &str) -> LineCode {
        LineCode::parse(code).unwrap()
    }

    fn text(line: Option<LineCode>) -> String {
        line.map(String::from).unwrap_or_default()
    }

    #[test]
    fn a_line_falls_back_to_the_lines_around_it() {
        for expected in [
            "default",
            "CT-gd CT country-CN default",
            "CU country-CN default",
            "country-CU continent-NA OverSea default",
            "country-AS continent-OC OverSea default",
            "country-NA continent-AF OverSea default",
            "country-HK continent-AS OverSea default",
            "country-US-WA country-US continent-NA OverSea default",
            "CT-office default",
            "CT-GD default",
            "country-ZZ default",
            "country-US- default",
            "country-é default",
            "JP default",
            "广东电信 default",
        ] {
            let first = line(expected.split(' ').next().unwrap());
            let lineage: Vec<String> = first.lineage().map(String::from).collect();
            assert_eq!(lineage.join(" "), expected);
            assert!(first.ancestors().eq(first.lineage().skip(1)));
        }
        assert!(line("CT-gd").is_within(&line("CT")) && !line("CT").is_within(&line("CT-gd")));
    }

    #[test]
    fn each_nested_line_has_one_code() {
        let all: BTreeSet<LineCode> = LineCode::all_nested().collect();
        // ISO 3166-1 has 249 codes, and Kosovo goes by XK.
        assert_eq!(all.len(), 4 * 31 + 7 + 250);
        assert_eq!(all.len(), LineCode::all_nested().count());
        assert!((all.iter()).all(|it| it.is_nested() && it.probably_meant().is_none()));
        assert!(!["CT", "OverSea", "default", "office"].map(line).iter().any(LineCode::is_nested));
    }

    #[test]
    fn lines_are_found_by_the_names_in_published_data() {
        for (isp, province, code) in [
            ("电信", "广东省", "CT-gd"),
            ("中国联通", "北京市", "CU-bj"),
            ("移动", "内蒙古自治区", "CMCC-nm"),
            ("教育网", "新疆维吾尔自治区", "CNEdu-xj"),
            ("China Telecom", "Shaanxi", "CT-sn"),
            ("ct", "山西", "CT-sx"),
            ("电信", "0", ""),
            ("电信", "香港", ""),
            ("阿里云", "浙江省", ""),
        ] {
            assert_eq!(text(LineCode::of_province(isp, province)), code);
        }
        assert_eq!(text(LineCode::of_country("cu")), "country-CU");
        assert_eq!(text(LineCode::of_country("EU")), "");
        assert_eq!(text(LineCode::of_continent("eu")), "continent-EU");
    }

    #[test]
    fn a_misspelt_line_gets_advice() {
        for (written, meant) in [
            ("ct-GD", "CT-gd"),
            ("CT_guangdong", "CT-gd"),
            ("广东电信", "CT-gd"),
            ("JP", "country-JP"),
            ("Country-jp", "country-JP"),
            ("EU", "continent-EU"),
            ("CU", ""),
            ("office", ""),
        ] {
            assert_eq!(text(line(written).probably_meant()), meant, "{written}");
        }
    }
}

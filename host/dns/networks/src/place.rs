//! Maps the country, province and ISP in a geolocation database to a line.

use portolan_dns::LineCode;

/// Parts of the names under which the ISPs and their branches are registered, in lower case.
const ISPS: [(&str, &[&str]); 4] = [
    ("CT", &["电信", "chinanet", "china telecom", "chinatelecom"]),
    ("CU", &["联通", "网通", "unicom", "china169"]),
    ("CMCC", &["移动", "铁通", "china mobile", "chinamobile", "tietong"]),
    ("CNEdu", &["教育网", "cernet", "china education and research"]),
];

/// The regions that some databases list as provinces of `CN`. They get their own country lines, because their networks
/// do not belong to the mainland's ISPs.
const REGIONS: [(&str, &[&str]); 3] = [
    ("HK", &["香港", "Hong Kong"]),
    ("MO", &["澳门", "Macao", "Macau"]),
    ("TW", &["台湾", "Taiwan"]),
];

/// The line for an ISO 3166 country code, or for a registry's region code (`EU`, `AP`). `None` for `ZZ` and other
/// unknown codes.
pub(crate) fn of_country(code: &str) -> Option<LineCode> {
    match code {
        "EU" => LineCode::of_continent(code),
        "AP" => overseas(),
        _ => LineCode::of_country(code),
    }
}

pub(crate) fn overseas() -> Option<LineCode> {
    LineCode::parse("OverSea").ok()
}

/// The most specific line code that can be derived for a network in China from the given names. `places` may include
/// the name of its province, and `owners` the name of its ISP.
pub(crate) fn in_china(places: &[&str], owners: &[&str]) -> Option<LineCode> {
    let is_named = |names: &[&str]| {
        let mut places = places.iter().map(|it| it.trim_start_matches("中国"));
        places.any(|place| names.iter().any(|name| place.starts_with(name)))
    };
    if let Some((code, _)) = REGIONS.iter().find(|(_, names)| is_named(names)) {
        return of_country(code);
    }
    of_isp(places, owners).or_else(|| of_country("CN"))
}

/// The line of one of China's ISPs, in its province if that is known.
pub(crate) fn of_isp(places: &[&str], owners: &[&str]) -> Option<LineCode> {
    let isp = owners.iter().find_map(|owner| {
        let owner = owner.to_lowercase();
        let is_it = |names: &[&str]| names.iter().any(|name| owner.contains(name));
        ISPS.iter().find(|(_, names)| is_it(names))
    })?;
    let mut provinces = places.iter();
    let in_province = provinces.find_map(|place| LineCode::of_province(isp.0, place));
    in_province.or_else(|| LineCode::of_isp(isp.0))
}

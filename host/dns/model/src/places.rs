//! The ISPs, provinces, continents and countries that regional lines such as `CT-gd` and `country-JP` are named after.

/// The ISPs of mainland China that have lines, and their names in published data.
pub(crate) const ISPS: [(&str, &[&str]); 4] = [
    ("CT", &["电信", "中国电信", "China Telecom", "chinanet"]),
    ("CU", &["联通", "中国联通", "China Unicom", "unicom"]),
    ("CMCC", &["移动", "中国移动", "China Mobile"]),
    ("CNEdu", &["教育网", "中国教育网", "cernet"]),
];

/// The provinces of mainland China: their letters in ISO 3166-2, and their short names.
pub(crate) const PROVINCES: [(&str, &str, &str); 31] = [
    ("ah", "安徽", "Anhui"),
    ("bj", "北京", "Beijing"),
    ("cq", "重庆", "Chongqing"),
    ("fj", "福建", "Fujian"),
    ("gd", "广东", "Guangdong"),
    ("gs", "甘肃", "Gansu"),
    ("gx", "广西", "Guangxi"),
    ("gz", "贵州", "Guizhou"),
    ("ha", "河南", "Henan"),
    ("hb", "湖北", "Hubei"),
    ("he", "河北", "Hebei"),
    ("hi", "海南", "Hainan"),
    ("hl", "黑龙江", "Heilongjiang"),
    ("hn", "湖南", "Hunan"),
    ("jl", "吉林", "Jilin"),
    ("js", "江苏", "Jiangsu"),
    ("jx", "江西", "Jiangxi"),
    ("ln", "辽宁", "Liaoning"),
    ("nm", "内蒙古", "Inner Mongolia"),
    ("nx", "宁夏", "Ningxia"),
    ("qh", "青海", "Qinghai"),
    ("sc", "四川", "Sichuan"),
    ("sd", "山东", "Shandong"),
    ("sh", "上海", "Shanghai"),
    ("sn", "陕西", "Shaanxi"),
    ("sx", "山西", "Shanxi"),
    ("tj", "天津", "Tianjin"),
    ("xj", "新疆", "Xinjiang"),
    ("xz", "西藏", "Tibet"),
    ("yn", "云南", "Yunnan"),
    ("zj", "浙江", "Zhejiang"),
];

/// The lines of the continents.
pub(crate) const CONTINENTS: [&str; 7] = [
    "continent-AF",
    "continent-AN",
    "continent-AS",
    "continent-EU",
    "continent-NA",
    "continent-OC",
    "continent-SA",
];

/// The countries and territories of ISO 3166-1 on each of [`CONTINENTS`], separated by one space.
const COUNTRIES: [&str; 7] = [
    "AO BF BI BJ BW CD CF CG CI CM CV DJ DZ EG EH ER ET GA GH GM GN GQ GW KE KM LR LS LY MA MG \
     ML MR MU MW MZ NA NE NG RE RW SC SD SH SL SN SO SS ST SZ TD TG TN TZ UG YT ZA ZM ZW",
    "AQ BV GS HM TF",
    "AE AF AM AZ BD BH BN BT CC CN CX GE HK ID IL IN IO IQ IR JO JP KG KH KP KR KW KZ LA LB LK \
     MM MN MO MV MY NP OM PH PK PS QA SA SG SY TH TJ TL TM TR TW UZ VN YE",
    "AD AL AT AX BA BE BG BY CH CY CZ DE DK EE ES FI FO FR GB GG GI GR HR HU IE IM IS IT JE LI \
     LT LU LV MC MD ME MK MT NL NO PL PT RO RS RU SE SI SJ SK SM UA VA XK",
    "AG AI AW BB BL BM BQ BS BZ CA CR CU CW DM DO GD GL GP GT HN HT JM KN KY LC MF MQ MS MX NI \
     PA PM PR SV SX TC TT US VC VG VI",
    "AS AU CK FJ FM GU KI MH MP NC NF NR NU NZ PF PG PN PW SB TK TO TV UM VU WF WS",
    "AR BO BR CL CO EC FK GF GY PE PY SR UY VE",
];

/// The index of each country's continent, looked up by the two capital letters of the country's code.
static CONTINENT_OF: [[Option<u8>; 26]; 26] = {
    let mut table = [[None; 26]; 26];
    let mut continent = 0;
    while (continent as usize) < COUNTRIES.len() {
        let mut letters = COUNTRIES[continent as usize].as_bytes();
        while let [first, second, rest @ ..] = letters {
            table[(*first - b'A') as usize][(*second - b'A') as usize] = Some(continent);
            letters = if let [_, next @ ..] = rest { next } else { rest };
        }
        continent += 1;
    }
    table
};

/// Iterates over the two-letter upper-case codes of all known countries, such as `JP`.
pub(crate) fn countries() -> impl Iterator<Item = &'static str> {
    COUNTRIES.iter().flat_map(|list| list.split(' '))
}

/// The line of the continent of the country with these capital letters.
pub(crate) fn continent_of(letters: &str) -> Option<&'static str> {
    let &[first @ b'A'..=b'Z', second @ b'A'..=b'Z'] = letters.as_bytes() else {
        return None;
    };
    let continent = CONTINENT_OF[usize::from(first - b'A')][usize::from(second - b'A')]?;
    Some(CONTINENTS[usize::from(continent)])
}

/// The two-letter code of a province, found by its code or its name. A Chinese name may be the full one: `广西壮族自治区`.
pub(crate) fn province(name: &str) -> Option<&'static str> {
    let is_title = |rest: &str| ["", "省", "市"].contains(&rest) || rest.ends_with("自治区");
    let found = PROVINCES.iter().find(|(letters, chinese, english)| {
        name.strip_prefix(chinese).is_some_and(is_title)
            || name.eq_ignore_ascii_case(letters)
            || name.eq_ignore_ascii_case(english)
    });
    found.map(|(letters, ..)| *letters)
}

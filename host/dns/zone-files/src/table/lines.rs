//! Maps the names that DNS vendors use for ISP lines and regions in their exported tables to Portolan's line codes.
//!
//! Some of the names below come from real exports: the Chinese names of the common ISP lines, DNSPod's `广东电信`, and
//! Alibaba's pattern in `中国地区_西北` and `亚洲_日本`. The rest are guessed from those: `中国电信_广东`, most countries, and all
//! English names except `Default`.

use portolan_dns::{InvalidValue, LineCode};

use super::header::Dialect;

// The lists below map vendors' names for ISP lines and regions to codes, in entries `CODE=NAME,NAME`. Names are
// compared without case and spaces.
const LINES: &str = "
    default=默认,默認,默认线路,全网默认,default
    CT=电信,中国电信,ChinaTelecom,telecom,CTCC,CT CU=联通,中国联通,ChinaUnicom,unicom,CUCC,CU
    CMCC=移动,中国移动,ChinaMobile,mobile,CMCC
    CNEdu=教育网,中国教育网,CERNET,ChinaEducationNetwork,ChinaEducationandResearchNetwork,edu,CNEdu
    OverSea=境外,海外,国外,oversea,overseas,abroad,OutsideMainlandChina,OutsideChineseMainland
    country-CN=境内,国内,中国地区,中国大陆,中国内地,internal,MainlandChina,ChineseMainland
    continent-AF=非洲,Africa,os_africa continent-AS=亚洲,Asia,os_asia continent-EU=欧洲,Europe,os_euro
    continent-NA=北美洲,NorthAmerica,os_namerica continent-OC=大洋洲,Oceania,os_oceanica
    continent-SA=南美洲,SouthAmerica,os_samerica";

/// The codes and names of the countries that the DNSPod plugin translates between Portolan's and DNSPod's geo-routing
/// lines.
const COUNTRIES: &str = "
    AE=阿联酋,UnitedArabEmirates AR=阿根廷,Argentina AT=奥地利,Austria AU=澳大利亚,Australia
    BE=比利时,Belgium BG=保加利亚,Bulgaria BR=巴西,Brazil BY=白俄罗斯,Belarus CA=加拿大,Canada
    CH=瑞士,Switzerland CL=智利,Chile CO=哥伦比亚,Colombia CU=古巴,Cuba CZ=捷克,CzechRepublic
    DE=德国,Germany DK=丹麦,Denmark DZ=阿尔及利亚,Algeria EG=埃及,Egypt ES=西班牙,Spain FI=芬兰,Finland
    FR=法国,France GB=英国,UnitedKingdom GR=希腊,Greece HK=中国香港,HongKong,香港 HU=匈牙利,Hungary
    ID=印度尼西亚,Indonesia,印尼 IE=爱尔兰,Ireland IL=以色列,Israel IN=印度,India IQ=伊拉克,Iraq
    IR=伊朗,Iran IT=意大利,Italy JP=日本,Japan KE=肯尼亚,Kenya KH=柬埔寨,Cambodia KR=韩国,SouthKorea,Korea
    KW=科威特,Kuwait KZ=哈萨克斯坦,Kazakhstan LA=老挝,Laos LK=斯里兰卡,SriLanka MA=摩洛哥,Morocco
    MM=缅甸,Myanmar MN=蒙古,Mongolia MO=中国澳门,Macao,澳门 MX=墨西哥,Mexico MY=马来西亚,Malaysia
    NG=尼日利亚,Nigeria NL=荷兰,Netherlands NO=挪威,Norway NP=尼泊尔,Nepal NZ=新西兰,NewZealand
    PE=秘鲁,Peru PH=菲律宾,Philippines PK=巴基斯坦,Pakistan PL=波兰,Poland PT=葡萄牙,Portugal
    QA=卡塔尔,Qatar RO=罗马尼亚,Romania RU=俄罗斯,Russia SA=沙特阿拉伯,SaudiArabia,沙特 SE=瑞典,Sweden
    SG=新加坡,Singapore TH=泰国,Thailand TR=土耳其,Turkey TW=中国台湾,Taiwan,台湾 UA=乌克兰,Ukraine
    US=美国,UnitedStates,USA UZ=乌兹别克斯坦,Uzbekistan VE=委内瑞拉,Venezuela VN=越南,Vietnam
    ZA=南非,SouthAfrica";

/// Less common countries, as `CODE=Chinese name`. An import translates these names to country routing lines only when a
/// continent precedes them, as in `亚洲_不丹` (Asia, Bhutan). The bare name is kept unchanged, because DNSPod uses it as
/// its identifier for that line.
const SMALLER_COUNTRIES: &str = "
    AD=安道尔 AF=阿富汗 AG=安提瓜和巴布达 AL=阿尔巴尼亚 AM=亚美尼亚 AO=安哥拉 AZ=阿塞拜疆 BA=波黑
    BB=巴巴多斯 BD=孟加拉,孟加拉国 BF=布基纳法索 BH=巴林 BI=布隆迪 BJ=贝宁 BM=百慕大 BN=文莱 BO=玻利维亚
    BS=巴哈马 BT=不丹 BW=博茨瓦纳 BZ=伯利兹 CF=中非 CI=科特迪瓦 CM=喀麦隆 CR=哥斯达黎加 CV=佛得角
    CY=塞浦路斯 DJ=吉布提 DM=多米尼克 DO=多米尼加 EC=厄瓜多尔 EE=爱沙尼亚 ER=厄立特里亚 ET=埃塞俄比亚
    FJ=斐济 GA=加蓬 GD=格林纳达 GE=格鲁吉亚 GH=加纳 GI=直布罗陀 GL=格陵兰 GM=冈比亚 GN=几内亚 GQ=赤道几内亚
    GT=危地马拉 GU=关岛 GW=几内亚比绍 GY=圭亚那 HN=洪都拉斯 HR=克罗地亚 HT=海地 IS=冰岛 JM=牙买加 JO=约旦
    KG=吉尔吉斯斯坦 KM=科摩罗 KP=朝鲜 KY=开曼群岛 LB=黎巴嫩 LI=列支敦士登 LR=利比里亚 LS=莱索托 LT=立陶宛
    LU=卢森堡 LV=拉脱维亚 LY=利比亚 MC=摩纳哥 MD=摩尔多瓦 ME=黑山 MG=马达加斯加 MK=马其顿,北马其顿 ML=马里
    MR=毛里塔尼亚 MT=马耳他 MU=毛里求斯 MV=马尔代夫 MW=马拉维 MZ=莫桑比克 NA=纳米比亚 NE=尼日尔 NI=尼加拉瓜
    OM=阿曼 PA=巴拿马 PG=巴布亚新几内亚 PR=波多黎各 PS=巴勒斯坦 PW=帕劳 PY=巴拉圭 RS=塞尔维亚 RW=卢旺达
    SB=所罗门群岛 SC=塞舌尔 SD=苏丹 SI=斯洛文尼亚 SK=斯洛伐克 SL=塞拉利昂 SM=圣马力诺 SN=塞内加尔 SO=索马里
    SR=苏里南 SS=南苏丹 SV=萨尔瓦多 SY=叙利亚 SZ=斯威士兰 TD=乍得 TG=多哥 TJ=塔吉克斯坦 TL=东帝汶
    TM=土库曼斯坦 TN=突尼斯 TO=汤加 TT=特立尼达和多巴哥 TZ=坦桑尼亚 UG=乌干达 UY=乌拉圭 VA=梵蒂冈
    VU=瓦努阿图 WS=萨摩亚 YE=也门 ZM=赞比亚 ZW=津巴布韦";

/// The Chinese provinces that a DNS vendor spells in its own way in the names of ISP lines.
const PROVINCES: &str = "nm=内蒙,neimenggu,InnerMongolia xz=xizang";

/// Alibaba's codes and names for the DNS routing lines that only Alibaba has, such as search engines. DNSPod's own
/// lines need no list, because their names are their codes.
const ALIBABAS_LINES: &str = "
    search=搜索引擎,SearchEngine baidu=百度,baidu google=谷歌,google biying=必应,bing sougou=搜狗,sogou qihu=奇虎
    youdao=有道,youdao yahoo=雅虎,yahoo drpeng=鹏博士,中国鹏博士 btvn=广电网,中国广电网 cstnet=科技网 aliyun=阿里云";
/// Maps the middle word of Alibaba's ISP line codes for parts of China, such as `telecom` in `cn_telecom_hebei`, to
/// Portolan's code for the ISP's nationwide line.
const ALIBABAS_NETWORKS: &str = "region=country-CN telecom=CT unicom=CU mobile=CMCC edu=CNEdu";
const ALIBABAS_REGIONS: &str = "
    dongbei=东北 huabei=华北 huadong=华东 huanan=华南 huazhong=华中 xibei=西北 xinan=西南
    anhui=安徽 beijing=北京 chongqing=重庆 fujian=福建 gansu=甘肃 guangdong=广东 guangxi=广西 guizhou=贵州 hainan=海南
    hebei=河北 heilongjiang=黑龙江 henan=河南 hubei=湖北 hunan=湖南 jiangsu=江苏 jiangxi=江西 jilin=吉林 liaoning=辽宁
    neimenggu=内蒙古 ningxia=宁夏 qinghai=青海 shaanxi=陕西 shandong=山东 shanghai=上海 shanxi=山西 sichuan=四川
    tianjin=天津 xinjiang=新疆 xizang=西藏 yunnan=云南 zhejiang=浙江";

/// The code for an ISP line's name in an imported table. An unknown name is taken as a provider's own code, which the
/// server refuses unless a provider of the zone lists it.
pub(super) fn line_named(text: &str, dialect: Dialect) -> Result<LineCode, InvalidValue> {
    let name = text.replace(char::is_whitespace, "");
    let known = (dialect != Dialect::Portolan).then(|| known(&name, dialect));
    known.flatten().map_or_else(|| LineCode::parse(text), Ok)
}

fn known(name: &str, dialect: Dialect) -> Option<LineCode> {
    let is_alibabas = dialect == Dialect::Alibaba;
    let own = || find(ALIBABAS_LINES, name).filter(|_| is_alibabas);
    if let Some(code) = find(LINES, name).or_else(own) {
        return LineCode::parse(code).ok();
    }
    if let Some(letters) = find(COUNTRIES, name) {
        return LineCode::of_country(letters);
    }
    let separators = ['_', '-', '/', '>'];
    if let Some((wide, narrow)) = name.rsplit_once(separators) {
        // Alibaba's codes for ISP lines and regions, and some of its names for them, have three parts:
        // `cn_telecom_hebei`, `境外_亚洲_日本`.
        let last = wide.rsplit(separators).next()?;
        let wide = find(LINES, wide).or_else(|| find(LINES, last))?;
        return part_of(wide, narrow, is_alibabas);
    }
    let halves = name.char_indices().map(|(at, _)| name.split_at(at));
    halves.take(32).find_map(|(one, other)| {
        let of_isp = |isp, province| of_province(find(LINES, isp)?, province);
        // When splitting a name into an ISP and a province, reject a part of only two letters, which could match a code
        // by chance.
        (one.len() > 2 && other.len() > 2)
            .then(|| of_isp(other, one).or_else(|| of_isp(one, other)))?
    })
}

/// The code of a nested DNS line, such as a province within an ISP or a country within a continent. `wide` is the code
/// of the enclosing line, and `narrow` is the name of the part.
fn part_of(wide: &str, narrow: &str, is_alibabas: bool) -> Option<LineCode> {
    let nested = if wide == "OverSea" || wide.starts_with("continent-") {
        let continent = find(LINES, narrow).filter(|it| it.starts_with("continent-"));
        let country = find(COUNTRIES, narrow).or_else(|| find(SMALLER_COUNTRIES, narrow));
        match continent {
            Some(code) => LineCode::parse(code).ok(),
            None => LineCode::of_country(country.unwrap_or(narrow)),
        }
    } else {
        of_province(wide, narrow)
    };
    nested.or_else(|| {
        let network = find(ALIBABAS_NETWORKS, wide).filter(|_| is_alibabas)?;
        let region = find(ALIBABAS_REGIONS, narrow)?;
        LineCode::parse(&format!("cn_{network}_{region}")).ok()
    })
}

fn of_province(isp: &str, province: &str) -> Option<LineCode> {
    LineCode::of_province(isp, find(PROVINCES, province).unwrap_or(province))
}

/// Looks up a name in a list of `CODE=NAME,NAME` entries, and returns its code.
fn find(list: &'static str, name: &str) -> Option<&'static str> {
    list.split_ascii_whitespace().find_map(|entry| {
        let (code, names) = entry.split_once('=')?;
        names.split(',').any(|it| it.eq_ignore_ascii_case(name)).then_some(code)
    })
}

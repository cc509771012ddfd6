//! nginx with certificates of a private authority, on port 443 of two hosts, and the ways in which one can be set up wrongly.

use std::fs;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use portolan_tests::{Network, Process, Site, eventually};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd,
};
use tempfile::TempDir;
use tokio::net::TcpStream;

use super::WWW;

const DAY: Duration = Duration::from_secs(86_400);
pub(super) const SHOP: &str = "return 200 '<title>Shop</title>Buy here';";

/// A CNAME to [`WWW`] in some tests.
pub(super) const STORE: &str = "store.shop.test";

/// How a healthy shop leads a visitor to its page.
#[derive(Debug, Clone, Copy)]
pub(super) struct Style {
    /// The directives for the front page, if that is not the shop's page itself.
    pub(super) front: &'static str,
    /// The directives of the shop's page.
    pub(super) page: &'static str,
    pub(super) has_http2: bool,
}

impl Style {
    pub(super) const PLAIN: Self = Self { front: "", page: SHOP, has_http2: false };
    pub(super) const RANDOM_LOGIN: Self = Self::behind("return 302 /login/$request_id;");
    pub(super) const CHANGING_TITLE: Self =
        Self::showing("return 200 '<title>Shop: offer $request_id</title>Buy here';");
    pub(super) const ALL: [Self; 11] = [
        Self::PLAIN,
        Self::RANDOM_LOGIN,
        Self::CHANGING_TITLE,
        Self { has_http2: true, ..Self::PLAIN },
        Self::behind("return 302 https://www.shop.test/home;"),
        Self::behind("if ($arg_lang = '') { return 302 /?lang=en; } rewrite ^ /home last;"),
        Self::behind(
            "if ($cookie_seen = '') { add_header Set-Cookie seen=1; return 307 /; } rewrite ^ /home last;",
        ),
        Self::showing("return 200 '<title>Shop: $animal of the day</title>Buy here';"),
        Self::showing("return 200 '<title>Shop ($connection online)</title>Buy here';"),
        Self::showing("gzip on; rewrite ^ /long.html break; root .;"),
        Self::showing("rewrite ^ /long.html break; root .;"),
    ];

    pub(super) const fn behind(front: &'static str) -> Self {
        Self { front, ..Self::PLAIN }
    }

    const fn showing(page: &'static str) -> Self {
        Self { page, ..Self::PLAIN }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Setting {
    /// The directives of the shop's page.
    Serves(&'static str),
    Expired,
    ExpiresSoon,
    NotYetValid,
    OtherName,
    /// Its certificate lacks [`STORE`].
    WithoutAlias,
    SelfSigned,
    /// It has the same name as the right authority.
    OtherAuthority,
    NoIntermediate,
    NoTls,
}

impl Setting {
    pub(super) const BAD_GATEWAY: Self = Self::Serves("proxy_pass http://127.0.0.1:1;");
    pub(super) const DEFAULT_PAGE: Self = Self::Serves("root /usr/share/nginx/html;");
    pub(super) const MAINTENANCE: Self = Self::Serves("return 200 '<title>Back soon</title>';");
    pub(super) const ENDLESS: Self = Self::Serves("return 302 /again/$request_id;");
    pub(super) const TRICKLING: Self =
        Self::Serves("limit_rate 80k; rewrite ^ /long.html break; root .;");
    pub(super) const ALL: [Self; 25] = [
        Self::ENDLESS,
        Self::TRICKLING,
        Self::WithoutAlias,
        Self::Serves("add_header Content-Encoding gzip; return 200 '<title>Shop</title>Buy here';"),
        Self::Serves(
            "if ($cookie_id = '') { add_header Set-Cookie 'id=1; Domain=west.internal'; return 302 $uri; } return 200 '<title>Shop</title>Buy here';",
        ),
        Self::Serves(
            "if ($host != www.shop.test) { return 404; } return 200 '<title>Shop</title>Buy here';",
        ),
        Self::Serves("return 200 '<title>Shop, mirror $connection</title>Buy here';"),
        Self::Serves("return 200 '<title>Mirror $request_id</title>Buy here';"),
        Self::Serves(SHOP),
        Self::BAD_GATEWAY,
        Self::DEFAULT_PAGE,
        Self::MAINTENANCE,
        Self::Serves("deny all;"),
        Self::Serves("return 444;"),
        Self::Serves("return 302 /install;"),
        Self::Serves("return 200;"),
        Self::Serves("root empty;"),
        Self::Expired,
        Self::ExpiresSoon,
        Self::NotYetValid,
        Self::OtherName,
        Self::SelfSigned,
        Self::OtherAuthority,
        Self::NoIntermediate,
        Self::NoTls,
    ];
}

type Authority = CertifiedIssuer<'static, KeyPair>;

pub(super) struct WebServers {
    servers: [Option<Process>; 2],
    intermediate: Authority,
    home: TempDir,
    network: Arc<Network>,
}

fn authority(name: &str, above: Option<&Authority>) -> Authority {
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    match above {
        Some(above) => CertifiedIssuer::signed_by(params, key, above).unwrap(),
        None => CertifiedIssuer::self_signed(params, key).unwrap(),
    }
}

impl WebServers {
    pub(super) async fn start(network: &Arc<Network>) -> Self {
        let (root, home) = (authority("Shop root", None), TempDir::new().unwrap());
        fs::write(home.path().join("root.pem"), root.pem()).unwrap();
        let mut web = Self {
            servers: [None, None],
            intermediate: authority("Shop", Some(&root)),
            home,
            network: Arc::clone(network),
        };
        for site in Site::ALL {
            web.set(site, Setting::Serves(SHOP)).await;
        }
        web
    }

    /// The key and the chain, in PEM.
    fn certificate(&self, setting: Setting) -> String {
        let names = match setting {
            Setting::OtherName => &["other.test"][..],
            Setting::WithoutAlias => &[WWW],
            _ => &[WWW, STORE],
        };
        let names = Vec::from_iter(names.iter().map(ToString::to_string));
        let (mut params, key) =
            (CertificateParams::new(names).unwrap(), KeyPair::generate().unwrap());
        let now = date_time_ymd(1970, 1, 1) + UNIX_EPOCH.elapsed().unwrap();
        params.not_after = match setting {
            Setting::Expired => now - DAY,
            Setting::ExpiresSoon => now + 10 * DAY,
            Setting::NotYetValid => now + 91 * DAY,
            _ => now + 60 * DAY,
        };
        (params.not_before, params.use_authority_key_identifier_extension) =
            (params.not_after - 90 * DAY, true);
        let signed = |by: &Authority| params.signed_by(&key, by).unwrap().pem();
        let chain = match setting {
            Setting::SelfSigned => params.self_signed(&key).unwrap().pem(),
            Setting::OtherAuthority => signed(&authority("Shop", None)),
            Setting::NoIntermediate => signed(&self.intermediate),
            _ => signed(&self.intermediate) + &self.intermediate.pem(),
        };
        chain + &key.serialize_pem()
    }

    /// Starts a site's server anew.
    pub(super) async fn set(&mut self, site: Site, setting: Setting) {
        self.set_up(site, Style::PLAIN, Some(setting)).await;
    }

    /// The same for a shop of some style, with or without a setting of its own.
    pub(super) async fn set_up(&mut self, site: Site, style: Style, setting: Option<Setting>) {
        let setting = setting.unwrap_or(Setting::Serves(style.page));
        self.servers[site as usize] = None;
        let home = self.home.path().join(site.code());
        fs::create_dir_all(&home).unwrap();
        fs::write(home.join("own.pem"), self.certificate(setting)).unwrap();
        fs::write(
            home.join("long.html"),
            format!("<title>Shop</title>{}Buy here", " ".repeat(600_000)),
        )
        .unwrap();
        let location = if let Setting::Serves(location) = setting { location } else { style.page };
        let tls = match setting {
            Setting::NoTls => "",
            _ if style.has_http2 => "ssl http2",
            _ => "ssl",
        };
        let front = match style.front {
            "" => String::new(),
            front => format!("location = / {{ {front} }}"),
        };
        let config = format!("daemon off; master_process off; pid pid; error_log stderr; events {{}}
             http {{ access_log off; default_type text/html; ssl_certificate own.pem; ssl_certificate_key own.pem;
                     split_clients $request_id $animal {{ 20% cat; 20% dog; 20% fox; 20% owl; * yak; }}
                     server {{ listen 80; return 301 https://$host/; }}
                     server {{ listen 443 {tls}; {front} location / {{ {location} }} }} }}");
        fs::write(home.join("nginx.conf"), config).unwrap();
        let mut nginx = Command::new("/usr/sbin/nginx");
        nginx.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(&home);
        let server =
            Process::start("nginx", self.network.on(site as u8, &nginx), &home.join("log"));
        eventually("nginx listens", async || {
            TcpStream::connect((self.network.address(site as u8), 80))
                .await
                .map_err(|it| it.to_string())
        })
        .await;
        self.servers[site as usize] = Some(server);
    }

    /// Whether a client that trusts the right authority gets the shop at a site.
    pub(super) async fn serves(&self, site: Site) -> Result<(), String> {
        self.serves_at(site, &format!("https://{WWW}/")).await
    }

    /// The same for a visitor who begins at `url`, and for whom all names of the shop lead to that site.
    pub(super) async fn serves_at(&self, site: Site, url: &str) -> Result<(), String> {
        let mut curl = tokio::process::Command::new("curl");
        curl.args(["-sSfL", "--compressed", "--cookie", "", "--noproxy", "*", "--max-time", "5"]);
        curl.arg("--cacert").arg(self.home.path().join("root.pem"));
        curl.arg("--connect-to").arg(format!("::{}:", self.network.address(site as u8)));
        let output = curl.arg(url).output().await.unwrap();
        let is_served = output.status.success() && output.stdout.ends_with(b"Buy here");
        is_served.then_some(()).ok_or_else(|| String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

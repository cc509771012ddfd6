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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Setting {
    /// The directives of its only location.
    Serves(&'static str),
    Expired,
    ExpiresSoon,
    NotYetValid,
    OtherName,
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
    pub(super) const ALL: [Self; 17] = [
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
        let name = if setting == Setting::OtherName { "other.test" } else { WWW };
        let (mut params, key) =
            (CertificateParams::new([name.to_owned()]).unwrap(), KeyPair::generate().unwrap());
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
        self.servers[site as usize] = None;
        let home = self.home.path().join(site.code());
        fs::create_dir_all(&home).unwrap();
        fs::write(home.join("own.pem"), self.certificate(setting)).unwrap();
        let location = if let Setting::Serves(location) = setting { location } else { SHOP };
        let tls = if setting == Setting::NoTls { "" } else { "ssl" };
        let config = format!("daemon off; master_process off; pid pid; error_log stderr; events {{}}
             http {{ access_log off; default_type text/html; ssl_certificate own.pem; ssl_certificate_key own.pem;
                     server {{ listen 80; return 301 https://$host/; }}
                     server {{ listen 443 {tls}; location / {{ {location} }} }} }}");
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
        let mut curl = tokio::process::Command::new("curl");
        curl.args(["-sSf", "--noproxy", "*", "--max-time", "10", "--cacert"])
            .arg(self.home.path().join("root.pem"));
        curl.arg("--resolve").arg(format!("{WWW}:443:{}", self.network.address(site as u8)));
        let output = curl.arg(format!("https://{WWW}/")).output().await.unwrap();
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        said.contains("Buy here").then_some(()).ok_or(said)
    }
}

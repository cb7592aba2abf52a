//! Let's Encrypt's test authority `pebble`, and the DNS server that comes with it, on loopback.

use std::{
    fs,
    net::TcpStream,
    path::PathBuf,
    process::{Child, Command, Stdio},
};

use serde_json::{Value, json};
use sublet_base::port::free_port;
use sublet_tests::command::until;
use tempfile::TempDir;

use crate::support::SOON;

pub(crate) struct Authority {
    dir: TempDir,
    servers: [Child; 2],
    /// Where it validates names.
    pub(crate) https_port: u16,
    directory_port: u16,
    dns_port: u16,
    dns_api_port: u16,
}

impl Authority {
    /// Its certificates last for so many seconds. A name without a record leads to 127.0.0.1.
    pub(crate) async fn start(certificate_seconds: u32) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let [https_port, directory_port, api_port, dns_port, dns_api_port] =
            [(); 5].map(|()| free_port().unwrap());
        let config = json!({ "pebble": {
            "listenAddress": format!("127.0.0.1:{directory_port}"), "managementListenAddress": format!("127.0.0.1:{api_port}"),
            "certificate": "api.pem", "privateKey": "api.key", "tlsPort": https_port, "httpPort": https_port,
            "certificateValidityPeriod": certificate_seconds,
        }});
        fs::write(dir.path().join("pebble.json"), config.to_string()).unwrap();
        let shell = |script: &str| {
            let mut shell = Command::new("setpriv");
            shell
                .args(["--pdeathsig", "KILL", "sh", "-ec", script])
                .current_dir(dir.path())
                .stdin(Stdio::null());
            shell.spawn().unwrap()
        };
        let keys = "key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2'
            openssl req -x509 $key -keyout ca.key -out api-ca.pem -subj /CN=authority 2>/dev/null
            openssl req -x509 $key -keyout api.key -out api.pem -subj /CN=pebble -CA api-ca.pem -CAkey ca.key \
              -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE 2>/dev/null";
        assert!(shell(keys).wait().unwrap().success());
        let dns = shell(&format!(
            "exec pebble-challtestsrv -dns01 127.0.0.1:{dns_port} -management 127.0.0.1:{dns_api_port} -http01 '' -https01 '' \
             -tlsalpn01 '' -defaultIPv6 '' >dns.log 2>&1"
        ));
        let pebble = shell(&format!(
            "PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 exec pebble -config pebble.json -dnsserver 127.0.0.1:{dns_port} \
             >pebble.log 2>&1"
        ));
        for port in [api_port, directory_port, dns_port, dns_api_port] {
            let listens = async || Ok(TcpStream::connect(("127.0.0.1", port)).ok());
            until("pebble does not listen: `make tools` installs it", SOON, listens).await.unwrap();
        }
        let root = format!(
            "curl -fsS --noproxy '*' --cacert api-ca.pem -o root.pem https://127.0.0.1:{api_port}/roots/0"
        );
        assert!(shell(&root).wait().unwrap().success());
        Self { dir, servers: [dns, pebble], https_port, directory_port, dns_port, dns_api_port }
    }

    /// What its certificates are trusted by.
    pub(crate) fn root(&self) -> PathBuf {
        self.dir.path().join("root.pem")
    }

    /// The section of a provider that gets its certificates here.
    pub(crate) fn section(&self) -> String {
        let (Self { directory_port, dns_port, .. }, root) = (self, self.dir.path().join("api-ca.pem"));
        format!(
            "[provider.ingress.http.acme]\nagree_to_terms = true\ndirectory = \"https://127.0.0.1:{directory_port}/dir\"\n\
             root_certificate = {root:?}\ndns_server = \"127.0.0.1:{dns_port}\"\n"
        )
    }

    /// Adds a record, in the form that `sublet -o json address ls` has, or one of the type `A`.
    pub(crate) async fn add_record(&self, record: &Value) {
        let (host, value) = (format!("{}.", record["name"].as_str().unwrap()), &record["value"]);
        let (action, body) = match record["type"].as_str().unwrap() {
            "TXT" => ("set-txt", json!({ "host": host, "value": value })),
            "CNAME" => ("set-cname", json!({ "host": host, "target": value })),
            _ => ("add-a", json!({ "host": host, "addresses": [value] })),
        };
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let request = client.post(format!("http://127.0.0.1:{}/{action}", self.dns_api_port)).json(&body);
        request.send().await.unwrap().error_for_status().unwrap();
    }
}

impl Drop for Authority {
    fn drop(&mut self) {
        for server in &mut self.servers {
            let _ = server.kill().and_then(|()| server.wait());
        }
    }
}

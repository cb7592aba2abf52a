//! The ways to the owner: a program on this host, and a signed request to a URL.

use std::{process::Stdio, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use reqwest::redirect;
use ring::hmac;
use sublet_base::{
    child,
    home::{
        Home, HomeError,
        files::{new_secret, read_secret},
        random,
    },
};
use tokio::{io::AsyncWriteExt as _, process::Command};
use zeroize::Zeroizing;

use super::Alert;
use crate::config::NotifySection;

const COMMAND: &str = "command";
const WEBHOOK: &str = "webhook";
/// In the home.
const SECRET: &str = "webhook.secret";
/// Whoever needs longer has to do it in the background.
const WITHIN: Duration = Duration::from_secs(30);

/// Why an alert did not arrive.
#[derive(Debug, thiserror::Error)]
pub enum NotifyError {
    /// The program.
    #[error("notify.command {program}: {problem}")]
    Command {
        /// Which.
        program: String,
        /// What it did.
        problem: String,
    },
    /// The URL. Its path may be a secret, so it is not named.
    #[error("notify.webhook: {0}")]
    Webhook(String),
    /// The key that signs.
    #[error(transparent)]
    Home(#[from] HomeError),
}

/// What `[notify]` names, ready for use.
pub struct Channels {
    command: Vec<String>,
    webhook: Option<Webhook>,
}

struct Webhook {
    url: String,
    client: reqwest::Client,
    key: hmac::Key,
}

impl Channels {
    /// Makes the key for the webhook's signatures, if the home has none yet.
    ///
    /// # Errors
    /// The key cannot be made or read.
    pub fn open(section: &NotifySection, home: &Home) -> Result<Self, NotifyError> {
        let webhook = match &section.webhook {
            Some(url) => Some(Webhook::new(url.clone(), &secret(home)?)?),
            None => None,
        };
        Ok(Self { command: section.command.clone(), webhook })
    }

    /// Those that there are.
    pub(crate) fn names(&self) -> Vec<&'static str> {
        let command = (!self.command.is_empty()).then_some(COMMAND);
        command.into_iter().chain(self.webhook.as_ref().map(|_| WEBHOOK)).collect()
    }

    /// Tells an alert on all of them.
    ///
    /// # Errors
    /// The first that failed; the others were tried as well.
    pub async fn tell_all(&self, alert: &Alert) -> Result<(), NotifyError> {
        let mut told = Ok(());
        for channel in self.names() {
            told = told.and(self.tell(channel, alert).await);
        }
        told
    }

    pub(super) async fn tell(&self, channel: &str, alert: &Alert) -> Result<(), NotifyError> {
        let body = serde_json::to_vec(alert).map_err(|error| NotifyError::Webhook(error.to_string()))?;
        match &self.webhook {
            Some(webhook) if channel == WEBHOOK => webhook.post(alert, body).await,
            _ => run(&self.command, body).await,
        }
    }
}

/// What signs, for the receiver to know as well: made at the first use.
fn secret(home: &Home) -> Result<Zeroizing<String>, HomeError> {
    let path = home.path().join(SECRET);
    if !path.exists() {
        let key = BASE64.encode(random()?.as_slice());
        new_secret(&path, &format!("whsec_{key}"))?;
    }
    read_secret(&path)
}

/// Runs the program with the alert on its stdin. What others wrote into the text reaches no shell.
async fn run(command: &[String], body: Vec<u8>) -> Result<(), NotifyError> {
    let Some((program, arguments)) = command.split_first() else { return Ok(()) };
    let failed = |problem: String| NotifyError::Command { program: program.clone(), problem };
    let mut child = Command::from(child::command(program));
    child
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .kill_on_drop(true);
    let mut child = child.spawn().map_err(|error| failed(error.to_string()))?;
    let done = async {
        if let Some(mut stdin) = child.stdin.take() {
            // It need not read.
            let _ = stdin.write_all(&body).await;
        }
        child.wait().await
    };
    match tokio::time::timeout(WITHIN, done).await {
        Ok(Ok(status)) if status.success() => Ok(()),
        Ok(Ok(status)) => Err(failed(format!("it ended with {status}"))),
        Ok(Err(error)) => Err(failed(error.to_string())),
        Err(_) => Err(failed(format!("it did not end within {} s", WITHIN.as_secs()))),
    }
}

impl Webhook {
    fn new(url: String, secret: &str) -> Result<Self, NotifyError> {
        let key = secret.trim().trim_start_matches("whsec_");
        let key = BASE64.decode(key).map(Zeroizing::new);
        let key = key.map_err(|_| NotifyError::Webhook("webhook.secret is not whsec_ and base64".into()))?;
        // Where it leads is for the configuration to say, not for who answers.
        let client = reqwest::Client::builder().timeout(WITHIN).redirect(redirect::Policy::none()).build();
        let client = client.map_err(|error| NotifyError::Webhook(error.to_string()))?;
        Ok(Self { url, client, key: hmac::Key::new(hmac::HMAC_SHA256, &key) })
    }

    async fn post(&self, alert: &Alert, body: Vec<u8>) -> Result<(), NotifyError> {
        let (id, sent) = (format!("{}/{}", alert.key(), alert.at), sublet_base::wall::unix_seconds());
        let signed = [format!("{id}.{sent}.").as_bytes(), &body].concat();
        let signature = BASE64.encode(hmac::sign(&self.key, &signed));
        let request = self.client.post(&self.url).header("content-type", "application/json");
        let request = request.header("webhook-id", id).header("webhook-timestamp", sent);
        let answer = request.header("webhook-signature", format!("v1,{signature}")).body(body).send().await;
        match answer {
            Ok(answer) if answer.status().is_success() => Ok(()),
            Ok(answer) => Err(NotifyError::Webhook(format!("it answered {}", answer.status()))),
            Err(error) => Err(NotifyError::Webhook(error.without_url().to_string())),
        }
    }
}

//! Trying a worker's port, and what of it untrusted peers may try.

use std::{io, time::Duration};

use sublet_adapter::Connection;
use sublet_infra::specification::Probe;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, copy, split},
    time::timeout,
};

/// Who is closed stays silent no longer: a port that does not answer is refused by the machine, not by what leads to it.
const SILENCE: Duration = Duration::from_millis(500);
/// How long an answer may take.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// `HTTP/1.1 200`.
const STATUS_BYTES: usize = 12;
/// How long a client may stay.
const VISIT_LIMIT: Duration = Duration::from_secs(15);
/// What a client hears, bytes.
const MAX_ANSWER: u64 = 1_024;

/// Whether what is behind a connection does what its test wants.
pub(super) async fn passes(probe: &Probe, stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> bool {
    let question = probe.question();
    if question.is_empty() {
        // Open and silent is open.
        return !matches!(timeout(SILENCE, stream.read_u8()).await, Ok(Err(_)));
    }
    let asked = async {
        stream.write_all(&question).await?;
        stream.flush().await?;
        let mut answer = [0; STATUS_BYTES];
        stream.read_exact(&mut answer).await?;
        io::Result::Ok(probe.is_passed_by(&answer))
    };
    matches!(timeout(ANSWER_LIMIT, asked).await, Ok(Ok(true)))
}

/// Carries a client to a tested port: the questions of its tests and the beginning of an answer, and nothing else.
pub(super) async fn visit(
    client: impl AsyncRead + AsyncWrite + Unpin,
    machine: Connection,
    questions: &[Vec<u8>],
) {
    let (mut asked, mut answered) = split(client);
    let (answers, mut asks) = split(machine);
    let ask = async {
        let mut said = Vec::new();
        loop {
            said.push(asked.read_u8().await?);
            if !questions.iter().any(|question| question.starts_with(&said)) {
                return io::Result::Ok(());
            }
            if questions.contains(&said) {
                asks.write_all(&said).await?;
                asks.flush().await?;
            }
        }
    };
    let answer = async {
        copy(&mut answers.take(MAX_ANSWER), &mut answered).await?;
        answered.shutdown().await
    };
    let visit = async {
        // How it ended, the client sees.
        tokio::select! {
            _ = ask => {}
            _ = answer => {}
        }
    };
    let _ = timeout(VISIT_LIMIT, visit).await;
}

#[cfg(test)]
mod tests {
    use tokio::io::duplex;

    use super::*;

    /// A worker that answers every question in the same way, and says what it was asked.
    async fn serve(mut machine: impl AsyncRead + AsyncWrite + Unpin, answer: &str) -> Vec<u8> {
        let mut said = Vec::new();
        while !said.ends_with(b"\r\n\r\n") {
            match machine.read_u8().await {
                Ok(byte) => said.push(byte),
                Err(_) => return said,
            }
        }
        machine.write_all(answer.as_bytes()).await.unwrap();
        said
    }

    #[tokio::test]
    async fn a_worker_is_up_when_it_answers_well_and_clients_ask_nothing_else() {
        let probe: Probe = "http 80 /health".parse().unwrap();
        for (answer, is_up) in [("HTTP/1.1 200 OK\r\n\r\nfine", true), ("HTTP/1.1 503 No\r\n\r\n", false)] {
            let ((mut client, proxy), (inside, machine)) = (duplex(256), duplex(256));
            let questions = [probe.question()];
            let probed = async {
                let found = passes(&probe, &mut client).await;
                // The next request would be another one.
                let _ = client.write_all(b"GET /secret HTTP/1.0\r\n\r\n").await;
                found
            };
            let (found, (), said) =
                tokio::join!(probed, visit(proxy, Box::new(inside), &questions), serve(machine, answer));
            assert_eq!((found, said), (is_up, probe.question()), "{answer}");
        }
    }

    #[tokio::test]
    async fn an_open_port_may_be_silent_and_a_closed_one_is_closed() {
        let (mut client, machine) = duplex(64);
        assert!(passes(&Probe::SSH, &mut client).await, "silent");
        drop(machine);
        assert!(!passes(&Probe::SSH, &mut client).await, "closed");
        let ((mut client, proxy), (inside, machine)) = (duplex(64), duplex(64));
        let login = async {
            client.write_all(b"SSH-2.0-me\r\n").await.unwrap();
            client.read_u8().await
        };
        let questions = [Vec::new()];
        let (heard, (), said) =
            tokio::join!(login, visit(proxy, Box::new(inside), &questions), serve(machine, ""));
        assert!(heard.is_err() && said.is_empty(), "nobody logs in this way");
    }
}

//! A machine's agent for volumes. A snapshot is one file with the volume's writes, and the machine writes once before each.

use std::{sync::Weak, time::Duration};

use alloy::primitives::{B64, B256};
use parking_lot::Mutex;
use ring::digest::{SHA256, digest};
use sublet_backup::{Kind, Object, Objects as _, Receipt, Remote, Session};

use super::machines::{FakeVolume, Machines};

const TRANSFER: Duration = Duration::from_secs(4);

/// One order of a node, for the machine with this key.
pub(super) struct FakeAgent<'a> {
    pub(super) script: &'a str,
    pub(super) machines: &'a Mutex<Machines>,
    pub(super) key: (u8, B256),
}

impl FakeAgent<'_> {
    /// What the agent prints; `None` for other commands.
    pub(super) async fn run(&self) -> Option<String> {
        let pipe = self.machines.lock().targets.lock().pipes.remove(self.script.trim());
        if let Some(pipe) = pipe {
            return self.unattended(Remote::over(pipe).await.ok()?).await;
        }
        if let Some(copies) = self.variable("COPIES") {
            let secret = self.script.split_once(r"SECRET='\''")?.1.split('\'').next()?;
            return self
                .with(|volume| (volume.copies, volume.secret) = (copies.into(), secret.into()))
                .map(|()| String::new());
        }
        let token = self.variable("RESTIC_REPOSITORY")?.rsplit('/').nth(1)?;
        let sessions = self.machines.lock().targets.lock().sessions.clone();
        let outcome =
            match sessions.iter().filter_map(Weak::upgrade).find(|session| session.url(0).contains(token)) {
                Some(session) if self.script.starts_with("call volumes 'main' 'attach'") => {
                    self.attach(&session).await
                }
                Some(session) => self.back_up(&session).await,
                None => None,
            };
        Some(format!("sublet-volume {}\n", outcome.unwrap_or("failed")))
    }

    fn variable(&self, name: &str) -> Option<&str> {
        self.script.split_once(&format!("{name}='"))?.1.split('\'').next()
    }

    fn with<T>(&self, work: impl FnOnce(&mut FakeVolume) -> T) -> Option<T> {
        let mut machines = self.machines.lock();
        let disk = machines.all.get_mut(&self.key).filter(|machine| machine.answers())?.disk.as_mut()?;
        Some(work(disk.volumes.entry(self.variable("NAME")?.to_owned()).or_default()))
    }

    async fn attach(&self, session: &Session) -> Option<&'static str> {
        let (mark, mut writes) = (self.variable("MARK")?.to_owned(), Vec::new());
        if self.with(|volume| volume.marks.contains(&mark))? {
            return Some("ok");
        }
        tokio::time::sleep(TRANSFER).await;
        if let Ok(id) = self.variable("SNAPSHOT")?.parse() {
            let content = session.get(Object::Hashed(Kind::Snapshot, id), None).await.ok()?;
            let Ok(restored) = serde_json::from_slice(&content) else { return Some("unreadable") };
            writes = restored;
        }
        self.with(|volume| *volume = FakeVolume { writes, marks: vec![mark], ..FakeVolume::default() })
            .and(Some("ok"))
    }

    async fn back_up(&self, session: &Session) -> Option<&'static str> {
        let ancestor = self.variable("ANCESTOR")?;
        if !self.with(|volume| volume.marks.iter().any(|mark| ancestor.is_empty() || mark == ancestor))? {
            return Some("missing");
        }
        if self.variable("IS_LAST")? == "yes" {
            self.with(|volume| volume.copies.clear())?;
        }
        let (id, content) = self.snapshot(self.variable("MARK")?).await?;
        let poison = self.machines.lock().targets.lock().poisoned;
        for kind in poison.then_some(Kind::Index).into_iter().chain([Kind::Snapshot]) {
            session.put(Object::Hashed(kind, id), content.clone()).await.ok()?;
        }
        Some("ok")
    }

    async fn snapshot(&self, mark: &str) -> Option<(B256, Vec<u8>)> {
        let targets = self.machines.lock().targets.clone();
        targets.lock().writes += 1;
        let writes = self.with(|volume| {
            volume.marks.push(mark.to_owned());
            volume.writes.push(targets.lock().writes);
            volume.writes.clone()
        })?;
        let content = serde_json::json!(writes).to_string().into_bytes();
        let id = B256::from_slice(digest(&SHA256, &content).as_ref());
        targets.lock().snapshots.insert(id, writes);
        tokio::time::sleep(TRANSFER).await;
        Some((id, content))
    }

    /// Answers a storage provider's order with a receipt.
    async fn unattended(&self, repository: Remote) -> Option<String> {
        let [copy, ancestor, parent] = self.script.split_whitespace().collect::<Vec<_>>()[..] else {
            return None;
        };
        let volumes = self.machines.lock().all.get(&self.key)?.disk.as_ref()?.volumes.clone();
        let (name, volume) = volumes
            .iter()
            .find(|(_, it)| it.copies.contains(copy) && it.marks.iter().any(|mark| mark == ancestor))?;
        let (mark, at) =
            (B64::from(self.machines.lock().targets.lock().writes).to_string(), crate::clock::now());
        let (id, content) = FakeAgent { script: &format!("NAME='{name}'"), ..*self }.snapshot(&mark).await?;
        repository.put(Object::Hashed(Kind::Snapshot, id), content, 0).await.ok()?;
        crate::history::count("backup.unattended");
        Some(Receipt::sign(
            &format!("sublet-receipt {ancestor} {parent} {mark} {id:x} {at} 0"),
            &volume.secret,
        ))
    }
}

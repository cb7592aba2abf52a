//! Incidents: what the node has ended or lost by itself. Each stays open until its owner acknowledges it.

use serde::{Deserialize, Serialize};

use super::{Row as _, Store, StoreError, row};

/// Something that happened without the owner's order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// One of the events in docs/operating/alerts.md.
    pub kind: String,
    /// The id of the lease that it is about, or a volume's name and a time.
    pub subject: String,
    /// When it was noticed, Unix seconds of chain time.
    pub at: u64,
    /// What happened.
    pub what: String,
    /// What to do about it.
    pub remedy: String,
}

impl Incident {
    /// The key of the one incident of this kind that a subject can have.
    pub fn key_of(kind: &str, subject: &str) -> Vec<u8> {
        format!("{kind}/{subject}").into_bytes()
    }
}

row!(Incident, "incidents", |row| Incident::key_of(&row.kind, &row.subject));

/// The incidents in a store. Its methods fail only when the store does.
#[derive(Debug, Clone, Copy)]
pub struct Incidents<'a>(pub(crate) &'a Store);

impl Incidents<'_> {
    /// Records an incident, unless it is recorded or was acknowledged: the step that reports it may be repeated.
    pub fn raise(&self, incident: &Incident) -> Result<(), StoreError> {
        if self.0.find::<Incident>(&incident.key())?.is_none() {
            self.0.put(incident)?;
        }
        Ok(())
    }

    /// Forgets an incident that no longer holds, acknowledged or not, so that it can be raised again.
    pub fn retract(&self, kind: &str, subject: &str) -> Result<(), StoreError> {
        let key = Incident::key_of(kind, subject);
        self.0.restore::<Incident>(&key, |_| {})?;
        self.0.remove::<Incident>(&key)
    }

    /// Closes the open incidents of one subject, or all of them, and returns them.
    pub fn acknowledge(&self, subject: Option<&str>) -> Result<Vec<Incident>, StoreError> {
        let mut open = self.0.all::<Incident>()?;
        open.retain(|incident| subject.is_none_or(|subject| subject == incident.subject));
        open.iter().try_for_each(|incident| self.0.archive::<Incident>(&incident.key()))?;
        Ok(open)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incident_stays_until_it_is_acknowledged_and_does_not_come_back() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&dir.path().join("db")).unwrap();
        let about = |subject: &str| Incident {
            kind: "machine_lost".into(),
            subject: subject.into(),
            at: 1,
            what: String::new(),
            remedy: String::new(),
        };
        for subject in ["a", "a", "b"] {
            store.incidents().raise(&about(subject)).unwrap();
        }
        assert_eq!(store.incidents().acknowledge(Some("a")).unwrap(), [about("a")]);
        store.incidents().raise(&about("a")).unwrap();
        assert_eq!(store.incidents().acknowledge(None).unwrap(), [about("b")]);
        assert_eq!(store.all::<Incident>().unwrap(), []);
    }
}

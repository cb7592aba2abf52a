//! Bounds what visitors have open at a time: connections, or requests.

use std::{collections::HashMap, net::IpAddr, sync::Arc};

use parking_lot::Mutex;

/// Places in all.
const MOST_PLACES: usize = 1_024;
/// Of those, of one customer.
const MOST_FROM_ONE: usize = 64;

/// The places that are taken, by customer.
#[derive(Default)]
pub(super) struct Room(Mutex<HashMap<IpAddr, usize>>);

/// A place, free again when this is dropped.
pub(super) struct Place(Arc<Room>, IpAddr);

impl Room {
    pub(super) fn enter(self: &Arc<Self>, source: IpAddr) -> Option<Place> {
        let mut all = self.0.lock();
        let from_there = all.get(&source).copied().unwrap_or_default();
        if from_there >= MOST_FROM_ONE || all.values().sum::<usize>() >= MOST_PLACES {
            return None;
        }
        all.insert(source, from_there + 1);
        Some(Place(Arc::clone(self), source))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut all = self.0.0.lock();
        if let Some(count) = all.get_mut(&self.1) {
            *count -= 1;
            if *count == 0 {
                all.remove(&self.1);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_takes_its_part_of_the_places_and_gives_them_back() {
        let room = Arc::new(Room::default());
        let source = |last: u8| IpAddr::from([192, 0, 2, last]);
        let crowd: Vec<Place> = (0..MOST_FROM_ONE * 2).filter_map(|_| room.enter(source(1))).collect();
        assert_eq!(crowd.len(), MOST_FROM_ONE);
        let other = room.enter(source(2)).unwrap();
        drop(crowd);
        assert!(room.enter(source(1)).is_some());
        drop(other);
        assert!(room.0.lock().is_empty());
    }
}

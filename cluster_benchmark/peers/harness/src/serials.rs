//! Sets of the serials of one client's writes.

use serde::{Deserialize, Serialize};

/// A set of serials, kept as ranges: it stays small when refused writes leave gaps for good.
///
/// Invariant: the ranges, each from..to, are ascending and not empty, with a gap between each two.
#[derive(Clone, Default, Deserialize, Serialize)]
pub struct Serials(Vec<(u64, u64)>);

impl Serials {
    /// Returns false if the serial is already in the set. In ascending order this costs one
    /// comparison.
    pub fn add(&mut self, serial: u64) -> bool {
        let next = serial.saturating_add(1);
        if let Some(last) = self.0.last_mut().filter(|last| last.1 == serial) {
            last.1 = next;
            return true;
        }
        if self.has(serial) {
            return false;
        }
        let i = self.search(serial);
        let joins_left = i > 0 && self.0[i - 1].1 == serial;
        let joins_right = self.0.get(i).is_some_and(|right| right.0 == next);
        match (joins_left, joins_right) {
            (true, true) => self.0[i - 1].1 = self.0.remove(i).1,
            (true, false) => self.0[i - 1].1 = next,
            (false, true) => self.0[i].0 = serial,
            (false, false) => self.0.insert(i, (serial, next)),
        }
        true
    }

    /// The position of the first range that ends above a serial.
    fn search(&self, serial: u64) -> usize {
        self.0.partition_point(|range| range.1 <= serial)
    }

    pub fn has(&self, serial: u64) -> bool {
        self.0.get(self.search(serial)).is_some_and(|range| range.0 <= serial)
    }

    pub fn len(&self) -> u64 {
        self.0.iter().map(|(from, to)| to - from).sum()
    }

    /// The serial after the highest one in the set; 0 for an empty set.
    pub fn end(&self) -> u64 {
        self.0.last().map_or(0, |range| range.1)
    }

    /// The serials below `end` that are not in the set.
    pub fn missing(&self, end: u64) -> impl Iterator<Item = u64> {
        let starts = [0].into_iter().chain(self.0.iter().map(|range| range.1));
        let ends = self.0.iter().map(|range| range.0).chain([end]);
        starts.zip(ends).flat_map(move |(from, to)| from..to.min(end))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn out_of_order() {
        let mut s = Serials::default();
        assert!([1, 0, 3, 7, 6, 4].into_iter().all(|serial| s.add(serial)) && !s.add(1) && !s.add(7));
        assert_eq!(s.0, [(0, 2), (3, 5), (6, 8)]);
        assert!(s.has(3) && !s.has(2) && !s.has(8) && s.len() == 6 && s.end() == 8);
        assert_eq!(s.missing(10).collect::<Vec<_>>(), [2, 5, 8, 9]);
        assert_eq!(s.missing(4).collect::<Vec<_>>(), [2]);
        assert!(s.add(5) && s.add(2) && s.add(8));
        assert_eq!(s.0, [(0, 9)]);
    }
}

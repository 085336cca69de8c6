//! An array that is stored sparsely while most of it is zero. With 256 partitions, dense trees of a thousand rows would
//! take 20 MiB.

/// The array becomes dense when one number in this many is non-zero.
const FEW: usize = 16;

/// Numbers by index.
#[derive(Clone, Debug)]
pub struct SparseArray<T> {
    length: usize,
    /// The non-zero numbers, by ascending index. Unused once the array is dense.
    few: Vec<(u32, T)>,
    all: Vec<T>,
}

impl<T: Copy + Default + PartialEq> SparseArray<T> {
    /// An array of `length` zeros.
    pub fn new(length: usize) -> Self {
        SparseArray { length, few: Vec::new(), all: Vec::new() }
    }

    /// How many there are, zeros included.
    pub fn len(&self) -> usize {
        self.length
    }

    /// Whether the array is dense.
    pub fn has_all(&self) -> bool {
        !self.all.is_empty()
    }

    /// All numbers, if the array is dense.
    pub fn all(&self) -> Option<&[T]> {
        self.has_all().then_some(&self.all)
    }

    /// The number at an index, which must be in range.
    pub fn get(&self, place: usize) -> T {
        match self.all() {
            Some(all) => all[place],
            None => self.find(place).map_or(T::default(), |at| self.few[at].1),
        }
    }

    /// Sets the number at an index, which must be in range.
    pub fn set(&mut self, place: usize, number: T) {
        if self.has_all() {
            self.all[place] = number;
            return;
        }
        match self.find(place) {
            Ok(at) if number == T::default() => drop(self.few.remove(at)),
            Ok(at) => self.few[at].1 = number,
            Err(_) if number == T::default() => {}
            Err(at) => {
                self.few.insert(at, (place as u32, number));
                if self.few.len() > self.length / FEW {
                    self.keep_all();
                }
            }
        }
    }

    /// The non-zero numbers in `from..to`, by ascending index.
    pub fn within(&self, from: usize, to: usize) -> impl Iterator<Item = (usize, T)> {
        let first = self.few.partition_point(|(place, _)| (*place as usize) < from);
        let few = self.few[first..].iter().map(|(place, number)| (*place as usize, *number));
        let all = self.all().map_or(&[][..], |all| &all[from..to]).iter();
        let all = (from..to).zip(all.copied()).filter(|(_, number)| *number != T::default());
        few.take_while(move |(place, _)| *place < to).chain(all)
    }

    fn find(&self, place: usize) -> Result<usize, usize> {
        self.few.binary_search_by_key(&(place as u32), |(place, _)| *place)
    }

    fn keep_all(&mut self) {
        self.all = vec![T::default(); self.length];
        for (place, number) in std::mem::take(&mut self.few) {
            self.all[place as usize] = number;
        }
    }
}

impl<T: Copy + Default + PartialEq> PartialEq for SparseArray<T> {
    fn eq(&self, other: &Self) -> bool {
        self.length == other.length && self.within(0, self.length).eq(other.within(0, other.length))
    }
}

impl<T: Copy + Default + Eq> Eq for SparseArray<T> {}

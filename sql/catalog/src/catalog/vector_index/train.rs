//! Chooses the centroids of a vector index by k-means over a bounded random sample.

use std::collections::BTreeMap;

use rand::Rng;

use super::VECTORS_MIN;
use super::codebook::{Codebook, Origin, quantize};
use crate::catalog::descriptor::{IndexDescriptor, TableDescriptor};
use crate::error::Result;
use meridian_sql_types::cancel;

/// Limits of a codebook, which is stored with its table's descriptor and compared with every written vector.
const CODEBOOK_BYTES_MAX: usize = 2 << 20;
const LISTS_MAX: usize = 4096;
/// An `hnsw` index of n vectors has this many lists times √n.
const LISTS_PER_ROOT: f64 = 6.0;
/// A list has at least this many vectors on average.
const LIST_VECTORS_MIN: usize = 8;
const SAMPLE_BYTES_MAX: usize = 48 << 20;
const SAMPLE_PER_LIST: usize = 20;
/// Rounds of k-means at the default `ef_construction`.
const ITERATIONS: f64 = 4.0;

/// Vectors that are compared with their centroids.
const DRIFT_POINTS: usize = 2000;
/// Centroids have drifted when their squared distance from the means of their lists exceeds these shares: of the squared residuals, and of the
/// vectors' variance. The second one keeps duplicates and few dimensions, whose residuals are tiny, from causing rebuilds.
const DRIFT_SHARES: (f64, f64) = (0.15, 0.05);

/// The count, the sum and the sum of squares of some vectors.
#[derive(Default)]
struct Moments {
    count: f64,
    sum: Vec<f64>,
    squares: f64,
}

impl Moments {
    fn add(&mut self, vector: &[f32]) {
        self.sum.resize(vector.len(), 0.0);
        self.sum.iter_mut().zip(vector).for_each(|(sum, value)| *sum += f64::from(*value));
        self.squares += vector.iter().map(|value| f64::from(*value).powi(2)).sum::<f64>();
        self.count += 1.0;
    }

    /// An unbiased estimate of the squared length of the mean, times the count. It needs two vectors.
    fn squared_means(&self) -> f64 {
        (self.sum.iter().map(|sum| sum * sum).sum::<f64>() - self.squares) / (self.count - 1.0)
    }
}

/// A reservoir sample of the vectors of an index, with 8 bits to an element.
#[derive(Debug)]
pub struct Sample {
    origin: Origin,
    dimensions: usize,
    declared_lists: Option<usize>,
    iterations: usize,
    /// In random order, with their scales.
    points: Vec<(Box<[i8]>, f32)>,
}

impl Sample {
    /// An empty sample for an index of a column with so many dimensions.
    pub fn new(table: &TableDescriptor, index: &IndexDescriptor, dimensions: usize) -> Self {
        let origin = Origin { index: index.oid, storage: table.storage_id, rows: 0, vectors: 0 };
        let iterations = (ITERATIONS * index.build_effort().sqrt()).ceil() as usize;
        Sample { origin, iterations, dimensions: dimensions.max(1), declared_lists: index.declared_lists(), points: Vec::new() }
    }

    fn lists_max(&self) -> usize {
        (CODEBOOK_BYTES_MAX / self.dimensions).min(LISTS_MAX).min(self.declared_lists.unwrap_or(usize::MAX))
    }

    /// Rows of the table so far.
    pub fn rows(&self) -> u64 {
        self.origin.rows
    }

    /// Counts a row of the table, and offers its point if it has one. Returns the bytes by which the sample has grown.
    pub fn add(&mut self, point: Option<&[f32]>, rng: &mut impl Rng) -> usize {
        self.origin.rows += 1;
        let Some(point) = point.filter(|point| point.len() == self.dimensions) else { return 0 };
        self.origin.vectors += 1;
        let capacity = (SAMPLE_BYTES_MAX / self.dimensions).min(DRIFT_POINTS.max(SAMPLE_PER_LIST * self.lists_max()));
        let at = rng.random_range(0..self.origin.vectors) as usize;
        if at >= capacity {
            return 0;
        }
        let (elements, scale) = quantize(point, f32::from(i8::MAX));
        self.points.push((elements.map(|element| element as i8).collect(), scale));
        let last = self.points.len() - 1;
        self.points.swap(at, last);
        self.points.truncate(capacity);
        if self.points.len() > last { self.dimensions + size_of::<(Box<[i8]>, f32)>() } else { 0 }
    }

    /// The codebook. It has no centroids if the vectors are too few.
    ///
    /// # Errors
    /// The statement was cancelled.
    pub fn train(mut self) -> Result<Codebook> {
        let mut codebook = Codebook::new(self.origin, self.dimensions);
        if self.origin.vectors < VECTORS_MIN {
            return Ok(codebook);
        }
        let wanted = self.declared_lists.unwrap_or((LISTS_PER_ROOT * (self.origin.vectors as f64).sqrt()) as usize);
        let lists = wanted.min(self.lists_max()).min(self.points.len() / LIST_VECTORS_MIN).max(1);
        self.points.truncate(SAMPLE_PER_LIST * lists);
        (0..lists).for_each(|at| codebook.push(&self.point(at)));
        for iteration in 1..=self.iterations {
            codebook = self.improve(&codebook, iteration)?;
        }
        Ok(codebook)
    }

    /// Whether the vectors have moved away from the centroids of `codebook`. After training, each centroid is about the mean of its list.
    ///
    /// # Errors
    /// The statement was cancelled.
    pub fn has_drifted_from(&self, codebook: &Codebook) -> Result<bool> {
        if self.origin.vectors < VECTORS_MIN / 2 {
            return Ok(false);
        }
        let (mut lists, mut all, mut rounding) = (BTreeMap::<usize, Moments>::new(), Moments::default(), 0.0);
        for (at, (elements, scale)) in self.points.iter().enumerate().take(DRIFT_POINTS) {
            cancel::check()?;
            let widened: Vec<i16> = elements.iter().map(|element| i16::from(*element)).collect();
            let (list, point) = (codebook.nearest(&widened, *scale), self.point(at));
            lists.entry(list).or_default().add(&codebook.residual(&point, list));
            all.add(&point);
            rounding += self.dimensions as f64 * f64::from(*scale / 2.0).powi(2);
        }
        let total = |of: fn(&Moments) -> f64| lists.values().filter(|list| list.count > 1.0).map(of).sum::<f64>();
        let [shift, residual] = [total(Moments::squared_means), total(|list| list.squares)].map(|sum| sum / total(|list| list.count));
        let (shift, variance) = (shift - rounding / all.count, (all.squares - all.squared_means()) / all.count);
        Ok(shift > DRIFT_SHARES.0 * residual && shift > DRIFT_SHARES.1 * variance)
    }

    fn point(&self, at: usize) -> Vec<f32> {
        let (elements, scale) = &self.points[at % self.points.len()];
        elements.iter().map(|element| f32::from(*element) * scale).collect()
    }

    /// Moves each centroid to the mean of its points. One without points moves to a point of the sample.
    fn improve(&self, codebook: &Codebook, iteration: usize) -> Result<Codebook> {
        let mut lists = vec![(0_u32, vec![0.0_f64; self.dimensions]); codebook.lists()];
        for (elements, scale) in &self.points {
            cancel::check()?;
            let widened: Vec<i16> = elements.iter().map(|element| i16::from(*element)).collect();
            let (count, sums) = &mut lists[codebook.nearest(&widened, *scale)];
            *count += 1;
            sums.iter_mut().zip(elements).for_each(|(sum, element)| *sum += f64::from(*element) * f64::from(*scale));
        }
        let mut improved = Codebook::new(self.origin, self.dimensions);
        for (at, (count, sums)) in lists.iter().enumerate() {
            let mean = || sums.iter().map(|sum| (sum / f64::from(*count)) as f32).collect();
            improved.push(&if *count == 0 { self.point(iteration * lists.len() + at) } else { mean() });
        }
        Ok(improved)
    }
}

//! The median of samples.

/// Sorts the samples and returns the middle one, or the lower of the middle two. Without samples it returns NaN.
pub fn median(samples: &mut [f64]) -> f64 {
    samples.sort_by(f64::total_cmp);
    samples.get(samples.len().saturating_sub(1) / 2).copied().unwrap_or(f64::NAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_ignores_outlier() {
        assert!((median(&mut [3.0, 1.0, 2.0]) - 2.0).abs() < f64::EPSILON);
        assert!((median(&mut [9.0, 0.1, 9.0, 8.0, 9.0]) - 9.0).abs() < f64::EPSILON);
    }
}

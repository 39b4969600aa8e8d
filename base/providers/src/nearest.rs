//! Finds the option that a misspelt word probably means, for messages.

/// The option that is closest to `word`, if any is close enough: up to a third of the letters may be wrong,
/// and always one. Ignores upper and lower case.
pub fn nearest<T: ToString>(word: &str, options: impl IntoIterator<Item = T>) -> Option<String> {
    let distances = options.into_iter().map(|option| {
        let option = option.to_string();
        (distance(&word.to_lowercase(), &option.to_lowercase()), option)
    });
    let bound = (word.chars().count() / 3).max(1);
    let near = distances.filter(|(distance, _)| *distance <= bound);
    near.min_by_key(|(distance, _)| *distance).map(|(_, option)| option)
}

/// The edit distance. Swapping two neighbours counts as one edit.
fn distance(a: &str, b: &str) -> usize {
    let (a, b) = (a.chars().collect::<Vec<_>>(), b.chars().collect::<Vec<_>>());
    let mut rows = vec![(0..=b.len()).collect::<Vec<_>>()];
    for i in 1..=a.len() {
        let mut row = vec![i];
        for j in 1..=b.len() {
            let replaced = rows[i - 1][j - 1] + usize::from(a[i - 1] != b[j - 1]);
            let mut best = replaced.min(rows[i - 1][j] + 1).min(row[j - 1] + 1);
            if i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] {
                best = best.min(rows[i - 2][j - 2] + 1);
            }
            row.push(best);
        }
        rows.push(row);
    }
    rows[a.len()][b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Provider;

    #[test]
    fn a_region_that_was_meant_is_found() {
        let meant = |provider: Provider, word| nearest(word, provider.row().regions);
        assert_eq!(meant(Provider::AWS, "eu-wst-1").as_deref(), Some("eu-west-1"));
        assert_eq!(meant(Provider::AWS, "us-east-1a").as_deref(), Some("us-east-1"));
        assert_eq!(meant(Provider::ALIYUN, "cn-hangzou").as_deref(), Some("cn-hangzhou"));
        assert_eq!(meant(Provider::AWS, "Tokyo"), None);
    }
}

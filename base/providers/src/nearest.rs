//! Finds the option that a misspelt word probably means, for messages.

/// The option that is closest to `word`, if any is close enough: up to a third of the letters may be wrong,
/// and always one. Swapping two neighbours counts as one mistake. Ignores upper and lower case.
pub fn nearest<T: ToString>(word: &str, options: impl IntoIterator<Item = T>) -> Option<String> {
    let distances = options.into_iter().map(|option| {
        let option = option.to_string();
        (strsim::osa_distance(&word.to_lowercase(), &option.to_lowercase()), option)
    });
    let bound = (word.chars().count() / 3).max(1);
    let near = distances.filter(|(distance, _)| *distance <= bound);
    near.min_by_key(|(distance, _)| *distance).map(|(_, option)| option)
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

//! The services' rules for names of functions, tables, buckets, instances and regions. Without these checks,
//! a user would learn of a wrong name only from a failed deployment.

use std::net::Ipv4Addr;

use crate::deployed::INDEX_SUFFIX;

/// A rule for names.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Naming {
    /// The shortest and the longest length, in bytes.
    pub bytes: (usize, usize),
    /// The rule in words.
    pub words: &'static str,
    /// Whether each character is allowed at its place.
    fits: fn(&str) -> bool,
}

impl Naming {
    /// Whether the service accepts a name.
    pub fn takes(&self, name: &str) -> bool {
        (self.bytes.0..=self.bytes.1).contains(&name.len()) && (self.fits)(name)
    }
}

/// Whether all bytes are letters, digits, or one of `others`.
fn is_plain(name: &str, others: &[u8]) -> bool {
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || others.contains(&byte))
}

/// Whether a label of a host name can have this value.
fn is_label(label: &str) -> bool {
    let is_end = |byte: Option<u8>| byte.is_some_and(|byte| byte.is_ascii_alphanumeric());
    label.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
        && is_end(label.bytes().next())
        && is_end(label.bytes().last())
}

/// Source: "CreateFunction" in the API reference of Lambda.
pub(crate) const LAMBDA_FUNCTION: Naming = Naming {
    bytes: (1, 64),
    words: "1 to 64 letters, digits, `-` and `_`",
    fits: |name| is_plain(name, b"-_"),
};

/// Source: "CreateAlias" in the API reference of Lambda. A name of only digits would be a version.
pub(crate) const LAMBDA_ALIAS: Naming = Naming {
    bytes: (1, 128),
    words: "letters, digits, `-` and `_`, and not digits alone",
    fits: |name| is_plain(name, b"-_") && !name.bytes().all(|byte| byte.is_ascii_digit()),
};

/// Source: "CreateFunctionInput" in the API reference of Function Compute 3.0.
pub(crate) const FUNCTION_COMPUTE_FUNCTION: Naming = Naming {
    bytes: (1, 64),
    words: "1 to 64 letters, digits, `-` and `_`, with a letter or `_` first",
    fits: |name| {
        is_plain(name, b"-_") && !name.starts_with(|first: char| first.is_ascii_digit() || first == '-')
    },
};

/// Source: the patterns in the file `partitions.json` of AWS's SDKs. A region is a label of host names, which
/// limits its length.
pub(crate) const AWS_REGION: Naming = Naming {
    bytes: (1, 63),
    words: "lower-case words and then a number, joined by `-`",
    fits: |name| {
        let is_word = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_lowercase());
        let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        let parts = name.rsplit_once('-');
        parts.is_some_and(|(words, number)| {
            words.contains('-') && words.split('-').all(is_word) && is_number(number)
        })
    },
};

/// The pattern of all regions of Alibaba Cloud, such as `cn-hangzhou` and `cn-north-2-gov-1`.
pub(crate) const ALIYUN_REGION: Naming = Naming {
    bytes: (1, 63),
    words: "lower-case words and numbers, joined by `-`",
    fits: |name| is_label(name) && name.contains('-'),
};

/// Source: "Supported data types and naming rules in Amazon DynamoDB".
pub(crate) const DYNAMODB_TABLE: Naming = Naming {
    bytes: (3, 255),
    words: "3 to 255 letters, digits, `_`, `-` and `.`",
    fits: |name| is_plain(name, b"_-."),
};

/// Source: "General purpose bucket naming rules" of Amazon S3.
pub(crate) const S3_BUCKET: Naming = Naming {
    bytes: (3, 63),
    words: "3 to 63 lower-case letters, digits, `-` and `.`, with a letter or digit at the ends and beside each `.`, and \
            none of the endings and beginnings that S3 keeps for itself",
    fits: |name| {
        const BEGINNINGS: [&str; 3] = ["xn--", "sthree-", "amzn-s3-demo-"];
        const ENDINGS: [&str; 5] = ["-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3"];
        name.split('.').all(is_label)
            && name.parse::<Ipv4Addr>().is_err()
            && !BEGINNINGS.iter().any(|beginning| name.starts_with(beginning))
            && !ENDINGS.iter().any(|ending| name.ends_with(ending))
    },
};

/// Source: "Naming conventions" of Tablestore, which allows 255 bytes. The name of the run index is four
/// bytes longer than the table's.
pub(crate) const TABLESTORE_TABLE: Naming = Naming {
    // The name of the run index is longer, and has up to 255.
    bytes: (1, 255 - INDEX_SUFFIX.len()),
    words: "1 to 251 letters, digits and `_`, and no digit first",
    fits: |name| is_plain(name, b"_") && !name.starts_with(|first: char| first.is_ascii_digit()),
};

/// Source: "Naming conventions" of Tablestore.
pub(crate) const TABLESTORE_INSTANCE: Naming = Naming {
    bytes: (3, 16),
    words: "3 to 16 letters, digits and `-`, with a letter first and no `-` at the end",
    fits: |name| {
        is_plain(name, b"-")
            && name.starts_with(|first: char| first.is_ascii_alphabetic())
            && !name.ends_with('-')
    },
};

/// Source: "Bucket naming conventions" of OSS.
pub(crate) const OSS_BUCKET: Naming = Naming {
    bytes: (3, 63),
    words: "3 to 63 lower-case letters, digits and `-`, with a letter or digit at both ends",
    fits: is_label,
};

/// The user chooses a server's name. It becomes part of the names of variables and units.
pub(crate) const SERVER: Naming = Naming {
    bytes: (1, 32),
    words: "1 to 32 lower-case letters, digits and `-`, with a letter or digit at both ends",
    fits: is_label,
};

/// Functions of a server are rows in its database. Their names are as short as on clouds, because a workflow
/// may be on both.
pub(crate) const SERVER_FUNCTION: Naming = Naming {
    bytes: (1, 64),
    words: "1 to 64 letters, digits, `-` and `_`",
    fits: |name| is_plain(name, b"-_"),
};

/// Source: "Identifiers and Key Words" of PostgreSQL, which truncates longer names. In quotes, it would
/// accept more characters than these.
pub(crate) const POSTGRESQL_DATABASE: Naming = Naming {
    bytes: (1, 63),
    words: "1 to 63 letters, digits, `-`, `_` and `.`",
    fits: |name| is_plain(name, b"-_."),
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_that_the_services_take() {
        let cases: [(&Naming, &[&str], &[&str]); 13] = [
            (&LAMBDA_FUNCTION, &["a", "1-a_B", "-a"], &["", "a.b", "naïve"]),
            (&LAMBDA_ALIAS, &["live", "v-2_b", "2b"], &["", "2", "$LATEST", "a.b"]),
            (&FUNCTION_COMPUTE_FUNCTION, &["a", "_1-a_B"], &["", "1a", "-a", "a.b"]),
            (
                &AWS_REGION,
                &["us-east-1", "us-gov-west-1", "xx-new-12"],
                &["", "us-east", "us-east-1a", "us-1", "US-EAST-1", "us_east_1", "us--1", "Tokyo"],
            ),
            (
                &ALIYUN_REGION,
                &["cn-hangzhou", "us-east-1", "cn-north-2-gov-1"],
                &["", "hangzhou", "cn_hangzhou", "cn-", "CN-HANGZHOU"],
            ),
            (&DYNAMODB_TABLE, &["abc", "My_table-1.x"], &["ab", "my table", "arn:aws:dynamodb:x", ""]),
            (
                &S3_BUCKET,
                &["my-bucket", "a.b.c", "1abc", "123456789012", "2024.01"],
                &[
                    "my..bucket",
                    "-bucket",
                    "bucket-",
                    "192.168.1.1",
                    "a.-b",
                    "xn--abc",
                    "abc-s3alias",
                    "Abc",
                    "ab",
                ],
            ),
            (&TABLESTORE_TABLE, &["t", "_t1"], &["1t", "my-table", ""]),
            (
                &TABLESTORE_INSTANCE,
                &["jl-0123456789", "abc"],
                &["jl_abc", "1bc", "abc-", "a234567890123456789"],
            ),
            (&OSS_BUCKET, &["my-bucket"], &["my.bucket", "my_bucket", "-abc"]),
            (&SERVER, &["home", "gpu-1"], &["", "Home", "db.example.org", "postgres://home", "-a"]),
            (&SERVER_FUNCTION, &["a", "1-a_B"], &["", "a.b"]),
            (&POSTGRESQL_DATABASE, &["jointlambda", "my-db_1.x"], &["", "a b", "a/b"]),
        ];
        for (naming, good, bad) in cases {
            assert!(good.iter().all(|name| naming.takes(name)), "{good:?}: {}", naming.words);
            assert!(!bad.iter().any(|name| naming.takes(name)), "{bad:?}: {}", naming.words);
        }
    }
}

//! Generates the guide's reference of Terraform from the descriptions in the root modules, and compares it with the committed page.

use std::fmt::Write as _;

use jointlambda_test_support::generated::{assert_page, one_line};
use serde_json::Value;

use crate::border::with_all_outputs;

const INTRODUCTION: &str = "# Terraform

Each provider has a root module of its own, with these variables and outputs. With [`cargo jointlambda deploy`](../run/deploy.md), write a variable
into `[deploy.aws]` or `[deploy.aliyun]` of the settings. If you [apply the Terraform yourself](../run/terraform.md), set it in Terraform's usual ways.
[A child module](../run/terraform.md#call-the-deployment-as-a-child-module) on AWS lacks `tags`, and also has the variable [`role`](../run/terraform.md#use-your-own-role).
";

#[test]
fn the_reference_of_terraform_is_its_descriptions() {
    let roots = with_all_outputs().map(|(top, project)| {
        project.build(&[]);
        project.json(&format!("{top}/main.tf.json"))
    });

    let mut page = INTRODUCTION.to_owned();
    for (heading, kind) in [("Variables", "variable"), ("Outputs", "output")] {
        let [aws, aliyun] = roots.each_ref().map(|root| items(&root[kind]));
        let only = |own: &[String], other: &[String], is_shared: bool| {
            String::from_iter(own.iter().filter(|item| other.contains(item) == is_shared).cloned())
        };

        _ = write!(page, "\n## {heading} on both providers\n\n{}", only(&aws, &aliyun, true));
        for (provider, list) in
            [("AWS", only(&aws, &aliyun, false)), ("Alibaba Cloud", only(&aliyun, &aws, false))]
        {
            if !list.is_empty() {
                _ = write!(page, "\n## {heading} on {provider}\n\n{list}");
            }
        }
    }
    assert_page("terraform.md", "the descriptions in tools/cargo-jointlambda/src/render/terraform", &page);
}

/// An item of a list for each variable or output.
fn items(declared: &Value) -> Vec<String> {
    let mut all = Vec::from_iter(declared.as_object().expect("it is a map").iter().map(|(name, one)| {
        let text = one["description"].as_str().unwrap_or_else(|| panic!("`{name}` needs a description"));
        let form = match (one["type"].as_str(), one.get("default")) {
            (Some(of), Some(default)) => format!(" (`{of}`, default `{default}`)"),
            (Some(of), None) => format!(" (`{of}`, required)"),
            (None, _) => String::new(),
        };
        format!("- `{name}`{form}: {}\n", one_line(text))
    }));

    all.sort();
    all
}

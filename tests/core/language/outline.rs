//! The outline of a workflow, from which it is drawn.

/// The texts for drawings come from rustc's tokens, so only a compiled workflow can show them.
#[jointlambda::workflow_mod]
mod drawn {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow]
    #[expect(clippy::useless_vec, reason = "the outline must show a macro")]
    async fn texts(sku: u64, done: bool) -> u64 {
        let sku = double(sku).await;
        let mut polls = 0;
        while !done && polls < 10 {
            polls += double(1).await;
            if polls == 4 {
                continue;
            }
        }
        for n in vec![1, 2] {
            polls += double(n).await;
        }
        if let Some(sku) = sku.checked_sub(1) {
            polls += double(sku).await;
        }
        if [1, sku].iter().sum::<u64>() > 3 { double(polls).await } else { 0 }
    }

    #[function]
    async fn double(x: u64) -> u64 {
        2 * x
    }

    #[test]
    fn an_outline_has_the_code_as_it_was_written() {
        let outline = format!("{:?}", <Texts as jointlambda::Workflow>::definition().outline);
        for text in [
            "while !done && polls < 10",
            "for n in vec![1, 2]",
            "let Some(sku) = sku.checked_sub(1)",
            "[1, sku].iter().sum::<u64>() > 3",
            "Continue { loops: 0 }",
        ] {
            assert!(outline.contains(text), "`{text}` is not in {outline}");
        }
    }
}

#[jointlambda::workflow_mod]
mod checked {
    use anyhow::{bail, ensure};
    use jointlambda::{Cloud, Workflow as _};

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow]
    async fn checks(count: u64) -> anyhow::Result<u64> {
        ensure!(count > 0);
        ensure!(count < 9, "{count} are too many");
        ensure!(double(count).await != 4, "four is taken");
        if !(count == 1 || count == 3) {
            bail!("{count} is not offered");
        }
        if !(count == 1 || count == 5) {
            ensure!(count > 2);
            double(count).await;
        }
        Ok(count)
    }

    #[function]
    async fn double(x: u64) -> u64 {
        2 * x
    }

    #[test]
    fn ensure_and_bail_are_not_drawn_as_their_expansions() {
        let outline = format!("{:?}", Checks::definition().outline);
        for text in [
            "ensure!(count > 0)",
            "ensure!(count < 9)",
            "if !(count == 1 || count == 5)",
            "ensure!(double(count).await != 4)",
            r#"if !(count == 1 || count == 3)", arms: [("then", [Return])]"#,
        ] {
            assert!(outline.contains(text), "`{text}` is not in {outline}");
        }
        assert!(!outline.contains("Result"), "{outline}");
    }
}

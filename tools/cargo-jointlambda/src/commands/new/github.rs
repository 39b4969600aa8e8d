//! The GitHub workflow of a new package: it tests each change, and deploys each commit on `main`.

use jointlambda_text::command_line;

use crate::package::{origin::Origin, platform::Provider};

pub(super) const PATH: &str = ".github/workflows/release.yml";

const TEST: &str = include_str!("test.yml.template");
const DEPLOY: &str = include_str!("deploy.yml.template");

const AWS_CREDENTIALS: &str = "      \
      # The role must trust GitHub's OIDC provider for this repository.
      - uses: aws-actions/configure-aws-credentials@v5
        with:
          role-to-assume: ${{ secrets.AWS_ROLE_ARN }}
          aws-region: $REGION
";
const ALIYUN_CREDENTIALS: &str = "        \
        env:
          ALIBABA_CLOUD_ACCESS_KEY_ID: ${{ secrets.ALIBABA_CLOUD_ACCESS_KEY_ID }}
          ALIBABA_CLOUD_ACCESS_KEY_SECRET: ${{ secrets.ALIBABA_CLOUD_ACCESS_KEY_SECRET }}
";

/// The workflow. `None` if jointlambda comes from a checkout, which a runner does not have.
pub(super) fn workflow(name: &str, providers: &[Provider], origin: &Origin) -> Option<String> {
    let install =
        format!("cargo install --locked {} cargo-jointlambda", command_line(&origin.install_flags()?));
    let test = TEST.replace("$NAME", name);

    // `deploy` starts no workers.
    if providers.contains(&Provider::SERVER) {
        return Some(test);
    }

    let only_on =
        |provider: Provider, text: &'static str| if providers.contains(&provider) { text } else { "" };
    let deploy = DEPLOY
        .replace(
            "$AWS\n",
            &only_on(Provider::AWS, AWS_CREDENTIALS).replace("$REGION", Provider::AWS.row().region),
        )
        .replace("$ALIYUN\n", only_on(Provider::ALIYUN, ALIYUN_CREDENTIALS))
        .replace("$INSTALL", &install);
    Some(test + &deploy)
}

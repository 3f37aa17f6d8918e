//! The settings of a client: flags, the `AWS_*` environment variables, and what overrides them for one location.

use kvs_frontend::parse::secret::Secret;
use object_store::ClientConfigKey::{NoSystemCertificates, ReadTimeout, Timeout};
use object_store::RetryConfig;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Setting};

use crate::location::S3Options;

/// How long the server may take to start a response, or pause within one, unless `AWS_TIMEOUT` is set.
const SILENCE_MAX: &str = "30s";
/// How long a response that keeps arriving may take. S3 sends whitespace for minutes while it completes an upload.
const REQUEST_MAX: &str = "1h";

/// The settings in which one location differs from the `AWS_*` variables.
#[derive(Clone, Debug, Default)]
pub struct S3Overrides {
    pub region: Option<String>,
    pub credentials: Option<S3Credentials>,
}

/// An access key. It is never combined with the session token of another.
#[derive(Clone, Debug)]
pub struct S3Credentials {
    pub access_key_id: String,
    pub secret_access_key: Secret,
    pub session_token: Option<Secret>,
}

impl S3Overrides {
    /// Returns the settings, each with its name in an error.
    fn settings(&self) -> Vec<(&'static str, Setting, String)> {
        let text = |secret: &Secret| String::from_utf8_lossy(secret.as_bytes()).into_owned();
        let mut settings = Vec::new();
        settings.extend(self.region.clone().map(|it| ("the region", Setting::Region, it)));
        if let Some(S3Credentials { access_key_id, secret_access_key, session_token }) =
            &self.credentials
        {
            settings.push(("the access key ID", Setting::AccessKeyId, access_key_id.clone()));
            settings.push((
                "the secret access key",
                Setting::SecretAccessKey,
                text(secret_access_key),
            ));
            settings.extend(
                session_token.as_ref().map(|it| ("the session token", Setting::Token, text(it))),
            );
        }
        settings
    }

    /// Returns whether the variable for `setting` is to be ignored.
    fn replaces(&self, setting: &Setting) -> bool {
        match setting {
            Setting::Region | Setting::DefaultRegion => self.region.is_some(),
            Setting::AccessKeyId | Setting::SecretAccessKey | Setting::Token => {
                self.credentials.is_some()
            }
            _ => false,
        }
    }
}

pub(super) fn environment() -> Vec<(String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

/// Applies the environment `variables`, and then the `overrides` and the flags. An error never quotes a value.
pub(super) fn configure(
    args: &S3Options,
    overrides: &S3Overrides,
    variables: Vec<(String, String)>,
) -> Result<AmazonS3Builder, String> {
    let mut builder = AmazonS3Builder::new()
        .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() })
        .with_config(Setting::Client(ReadTimeout), SILENCE_MAX)
        .with_config(Setting::Client(Timeout), REQUEST_MAX)
        // Not every server has bulk deletes.
        .with_config(Setting::DisableBulkDelete, "true");
    for (name, value) in variables {
        if name.starts_with("AWS_")
            && !value.is_empty()
            && let Ok(setting) = name.to_ascii_lowercase().parse::<Setting>()
            && !overrides.replaces(&setting)
        {
            builder = set(builder, &name, setting, value)?;
        }
    }
    for (name, setting, value) in overrides.settings() {
        builder = set(builder, name, setting, value)?;
    }
    let is_set = |setting| builder.get_config_value(&setting).is_some();
    // Without one of these, the library would ask a metadata service.
    let has_key = is_set(Setting::AccessKeyId) && is_set(Setting::SecretAccessKey);
    let has_web_identity = is_set(Setting::WebIdentityTokenFile) && is_set(Setting::RoleArn);
    if !has_key && !has_web_identity && !args.instance_credentials {
        return Err(
            "there are no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use \
                    --s3-instance-credentials for the role of this machine"
                .to_owned(),
        );
    }
    let endpoint = args.endpoint.clone();
    let endpoint = endpoint.or_else(|| builder.get_config_value(&Setting::S3Endpoint));
    let Some(endpoint) = endpoint.or_else(|| builder.get_config_value(&Setting::Endpoint)) else {
        return Ok(builder);
    };
    let url = reqwest::Url::parse(&endpoint).ok().filter(|url| {
        matches!(url.scheme(), "http" | "https")
            && !url.as_str().contains(['@', '?', '#'])
            && url.as_str().parse::<http::Uri>().is_ok()
    });
    let url = url.ok_or(
        "the endpoint (--s3-endpoint, --standby-s3-endpoint or AWS_ENDPOINT_URL) must have the form http://HOST:PORT or https://HOST:PORT",
    )?;
    let is_plain_http = url.scheme() == "http";
    if is_plain_http && has_key {
        // No request uses TLS then, so the machine needs no CA certificates.
        builder = builder.with_config(Setting::Client(NoSystemCertificates), "true");
    }
    let builder = builder.with_allow_http(is_plain_http);
    Ok(builder.with_config(Setting::S3Endpoint, url.as_str().trim_end_matches('/')))
}

/// Sets a value, which an error calls `name`.
fn set(
    builder: AmazonS3Builder,
    name: &str,
    setting: Setting,
    value: String,
) -> Result<AmazonS3Builder, String> {
    // The library panics on values that don't fit in a header or a host name.
    let is_valid = |c: char| match setting {
        Setting::Region | Setting::DefaultRegion => c.is_ascii_alphanumeric() || "-_.".contains(c),
        _ => !c.is_control(),
    };
    if value.is_empty() {
        return Err(format!("{name} is empty"));
    }
    if !value.chars().all(is_valid) {
        return Err(format!("{name} contains an invalid character, such as a line break"));
    }
    let setting = match setting {
        Setting::Client(Timeout) => Setting::Client(ReadTimeout),
        setting => setting,
    };
    Ok(builder.with_config(setting, value))
}

//! Provides OpenAPI Generator, and the compilers with which the thorough tests check its Go, Java and C#.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::apt::Apt;
use super::{cache, conda, dotnet, find};
use crate::cargo::Metadata;
use crate::sh::{self, Error, Result};

const VERSION: &str = "7.26.0";

/// Has `javax.annotation.Generated`. Everything else that generated Java imports is in the generator's own jar.
const ANNOTATIONS: &str = "/usr/share/java/geronimo-annotation-1.3-spec.jar";

/// Installs the tools if needed, and returns the variables with a `PATH` and a Java class path that have them.
pub(crate) fn ready(metadata: &Metadata) -> Result<[(&'static str, PathBuf); 2]> {
    if find("javac").is_none() || !Path::new(ANNOTATIONS).is_file() {
        let packages = ["default-jdk-headless", "libgeronimo-annotation-1.3-spec-java"];
        let missing = || Error::Message(format!("missing: {}", packages.join(", ")));
        Apt::find().ok_or_else(missing)?.install(&packages)?;
    }
    let dir = |name: &str| metadata.target_directory.join(name);
    let generator = dir(&format!("openapi-generator-{VERSION}"));
    let jar = install(&generator)?;
    conda::ready_in(dir("go"), "go-nocgo>=1.24", "go")?;
    let mut sdk = dotnet::newer(metadata)?;
    sdk.pop();
    let tools = [generator.join("bin"), dir("go/bin"), sdk];
    let inherited = env::var_os("PATH").unwrap_or_default();
    Ok([
        ("TEST_GENERATOR_PATH", join(tools.into_iter().chain(env::split_paths(&inherited)))?),
        ("TEST_GENERATOR_CLASSPATH", join([jar, ANNOTATIONS.into()])?),
    ])
}

/// Installs the generator in the virtual environment `dir` if needed, and returns the path of its jar.
fn install(dir: &Path) -> Result<PathBuf> {
    let python = || Command::new(dir.join("bin/python"));
    cache::fill(dir, "bin/openapi-generator-cli", || {
        sh::run(Command::new("python3").args(["-m", "venv"]).arg(dir))?;
        let pip = ["-m", "pip", "install", "--quiet", "--no-deps", "--only-binary", ":all:"];
        sh::run(python().args(pip).arg(format!("openapi-generator-cli=={VERSION}")))
    })?;
    let locate = "import openapi_generator_cli as it; print(it.__path__[0])";
    Ok(Path::new(sh::read(python().args(["-c", locate]))?.trim()).join("openapi-generator.jar"))
}

fn join(paths: impl IntoIterator<Item = PathBuf>) -> Result<PathBuf> {
    let joined = env::join_paths(paths).map(PathBuf::from);
    joined.map_err(|e| Error::Message(format!("cannot join the generator's paths: {e}")))
}

#!/usr/bin/env bash
# Packages a kvs binary as an archive and a Debian package, and packs the Helm chart. `cargo xtask dist` runs this.
#
# Usage: server.sh BINARY OUTPUT_DIRECTORY, both as absolute paths
set -euo pipefail
umask 022
binary=$1 out=$2
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

if ! [[ $("$binary" --version) =~ ^kvs\ ([0-9][^+]*) ]] || ! "$binary" help serve > /dev/null; then
  echo "error: $binary is not a kvs server that runs on this machine; nothing was packaged" >&2
  exit 1
fi
version=${BASH_REMATCH[1]}
name=kvs-$version-linux-$(uname -m)

# Only complete packages are moved to the output directory.
stage=$(mktemp --directory)
trap 'rm -rf "$stage"' EXIT
tree=$stage/$name finished=$stage/finished
mkdir -p "$tree"/{bin,share/man/man1,share/doc/kvs/deploy} "$finished"

# Writes stdin to a file, and creates its directory.
write() { mkdir -p "$(dirname "$1")" && cat > "$1"; }

pack() { tar --create --gzip --sort=name --owner=0 --group=0 --numeric-owner --file "$finished/$1" --directory "$2" "$3"; }

# Writes the man page with the given title for a command's words, and those of the subcommands that it lists.
man_pages() {
  local title=$1 page subcommand
  shift
  page=$("$binary" man "$@")
  gzip -9n <<< "$page" > "$tree/share/man/man1/$title.1.gz"
  sed -n "s/\\\\-/-/g; s/^$title-\([a-z0-9-]*\)(1)$/\1/p" <<< "$page" | while read -r subcommand; do
    [[ $subcommand == help ]] || man_pages "$title-$subcommand" "$@" "$subcommand"
  done
}

# The archive has the layout of /usr/local.
archive() {
  # The symbols stay, for backtraces and profiles.
  strip --strip-debug -o "$tree/bin/kvs" "$binary"
  man_pages kvs
  "$binary" completions bash | write "$tree/share/bash-completion/completions/kvs"
  "$binary" completions fish | write "$tree/share/fish/vendor_completions.d/kvs.fish"
  "$binary" completions zsh | write "$tree/share/zsh/site-functions/_kvs"
  write "$tree/lib/systemd/system/kvs.service" < deploy/kvs.service
  cp -r README.md CHANGELOG.md LICENSE docs "$tree/share/doc/kvs"
  cp -r deploy/{kvs.toml,compose.yaml,grafana,helm,kubernetes,prometheus} "$tree/share/doc/kvs/deploy"
  # The examples that the manual links to.
  cp -r --parents clients/*/{README.md,examples} crates/{kvs,kvs-server}/examples crates/kvs-http/src/console/demo.html \
    crates/kvs-demo/data/README.md "$tree/share/doc/kvs"
  chmod -R u=rwX,go=rX "$tree"
  pack "$name.tar.gz" "$stage" "$name"
}

# Moves the archive's files to /usr.
debian() {
  local root=$stage/debian/kvs
  install -D --target-directory "$root/DEBIAN" deploy/package/debian/{postinst,prerm,postrm}
  mv "$tree" "$root/usr"
  mv "$root"/usr/share/zsh/{site-functions,vendor-completions}
  sed -i 's|/usr/local/bin/|/usr/bin/|' "$root/usr/lib/systemd/system/kvs.service"
  write "$root/usr/share/doc/kvs/copyright" < LICENSE
  # postinst generates the password.
  sed 's/^#password-file /password-file /' deploy/kvs.toml | write "$root/etc/kvs/kvs.toml"
  echo /etc/kvs/kvs.toml > "$root/DEBIAN/conffiles"
  (cd "$root" && find usr -type f -exec md5sum {} + > DEBIAN/md5sums)

  # dpkg-shlibdeps needs this file, but nothing in it.
  touch "$stage/debian/control"
  local libraries
  # shellcheck disable=SC2086 # The variable holds several flags.
  libraries=$(cd "$stage" && dpkg-shlibdeps ${KVS_SHLIBDEPS_FLAGS:-} -O "$root/usr/bin/kvs")
  # In Debian, a tilde marks a prerelease.
  cat - deploy/package/debian/control > "$root/DEBIAN/control" << END
Package: kvs
Version: ${version/-/\~}
Architecture: $(dpkg --print-architecture)
Maintainer: ${KVS_MAINTAINER:-kvs maintainers <maintainers@kvs.invalid>}
Installed-Size: $(du -sk --apparent-size "$root" | cut -f1)
Depends: ${libraries#shlibs:Depends=}, passwd
END
  dpkg-deb --root-owner-group -Zgzip -z6 --build "$root" "$finished" > /dev/null
}

archive
pack "kvs-chart-$version.tgz" "$tree/share/doc/kvs/deploy/helm" kvs
if command -v dpkg-shlibdeps > /dev/null; then
  debian
else
  echo "warning: no Debian package was built, because dpkg-dev is not installed" >&2
fi
mkdir -p "$out"
mv "$finished"/* "$out"

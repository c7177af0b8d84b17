# Build environment shared by every script and by CI: source it, do not run it.
# One target directory outside the checkout, a unity build of RocksDB, mold where it is installed.
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/meridian/target}"
checkout=$(dirname "$(dirname "$(realpath "${BASH_SOURCE[0]}")")")
if [ "$(cat "$CARGO_TARGET_DIR/checkout" 2>/dev/null)" != "$checkout" ]; then
  "$checkout/scripts/lib/switch-checkout" "$(realpath -m "$CARGO_TARGET_DIR/checkout")"
fi
# Found by name, not by path: a changed CXX would have cargo build RocksDB again for every checkout.
PATH="$checkout/scripts/bin:$PATH"
export RUSTC_WRAPPER="${RUSTC_WRAPPER-$checkout/scripts/bin/rustc-wrapper}"
unset checkout
export PATH CXX=g++-unity
if command -v mold >/dev/null 2>&1; then
  export CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUSTFLAGS="-C link-arg=-fuse-ld=mold"
fi

# The Cargo profile of optimized builds: MERIDIAN_PROFILE, or `release`. docs/internals/building.md lists the profiles.
optimized_profile() { echo "${MERIDIAN_PROFILE:-release}"; }

# optimized_path NAME: where that profile puts the program NAME.
optimized_path() {
  local profile
  profile=$(optimized_profile)
  echo "$CARGO_TARGET_DIR/${profile/#dev/debug}/$1"
}

# One for each two cores, up to 16. The large crates depend on each other, so about two of them compile at a time.
release_codegen_units() {
  local units=$(($(nproc) / 2))
  echo $((units < 1 ? 1 : units > 16 ? 16 : units))
}

# build_optimized NAME...: builds these programs with that profile.
build_optimized() {
  cargo build --profile "$(optimized_profile)" --config "profile.release.codegen-units=$(release_codegen_units)" "${@/#/--bin=}" >&2
}

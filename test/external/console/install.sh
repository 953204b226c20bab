#!/usr/bin/env bash
# Installs what the tests of the console need, as far as it is missing: Debian's package chromium into the system, and
# axe-core, which checks the accessibility of pages, into test/bin.
set -euo pipefail
cd "$(dirname "$0")"

packages=()
[ -n "${CHROMIUM:-}" ] || command -v chromium chromium-browser google-chrome >/dev/null || packages+=(chromium)
command -v npm >/dev/null || packages+=(nodejs npm)
if [ ${#packages[@]} -gt 0 ]; then
	if ! command -v apt-get >/dev/null || [ "$(id -u)" != 0 ]; then
		echo "These packages are missing: install them with: sudo apt-get install --no-install-recommends ${packages[*]}" >&2
		exit 1
	fi
	apt-get update -q
	DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends "${packages[@]}"
fi >&2

if ! cmp -s package-lock.json ../../bin/console/installed.json; then
	mkdir -p ../../bin/console
	cp package.json package-lock.json ../../bin/console/
	(cd -P ../../bin/console && npm ci --ignore-scripts --no-audit --no-fund) # --prefix fails below a symbolic link
	cp package-lock.json ../../bin/console/installed.json
fi

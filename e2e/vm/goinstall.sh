#!/usr/bin/env bash
# Builds bin/go-install/holt as a user would, by go install. Git serves HEAD from a local URL in place of the public one.
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/../.."
module=github.com/holt-project/holt
origin=$(mktemp -d)
trap 'rm -rf "$origin"' EXIT
git init --quiet --bare --initial-branch=main "$origin"
git push --quiet "$origin" HEAD:refs/heads/main
export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=url.file://$origin.insteadOf GIT_CONFIG_VALUE_0=https://$module GIT_ALLOW_PROTOCOL=file
CGO_ENABLED=1 GOPRIVATE=${module%/*} GOBIN=$PWD/bin/go-install go install "$@" "$module@$(git rev-parse HEAD)"

# The console's page. Only these targets need Node.js.

NODE_TOOLS = cd console && PATH=$$PWD/node_modules/.bin:$$PATH

# Debian's npm conflicts with other builds of Node.js, so it is installed only if the program is missing.
console/node_modules: console/package-lock.json
	$(call install,$(if $(shell command -v npm),,npm))
	cd console && npm ci
	touch $@

console: console/node_modules ## format console/src, and build it into console/dist; commit both
	go test ./console -run '^TestWireTypes$$' -rewrite
	$(NODE_TOOLS) && biome check --write --error-on-warnings && tsc && rm -rf dist/licenses && node build.js

console-check: console/node_modules ## lint, type check and unit tests of console/src; console/dist must be its build
	$(NODE_TOOLS) && biome ci --error-on-warnings && tsc
	work=$$(mktemp -d); trap 'rm -r "$$work"' EXIT; $(NODE_TOOLS); \
	esbuild test/*.test.ts --bundle --platform=node --log-level=warning --outdir="$$work"; node --test "$$work"/*.test.js; \
	node build.js "$$work/dist"; diff -rq dist "$$work/dist"

browser: console/node_modules
	$(call install,$(if $(shell command -v chromium google-chrome),,chromium fonts-dejavu-core))

e2e-console: build images kubectl test-packages postgresql browser ## only the tests of the console in Chromium
	$(E2E) -v ./e2e/console

console-pictures: build images kubectl test-packages postgresql browser ## the manual's pictures, and every screen in bin/pictures, after FOR=20m of traffic
	go run ./e2e/console/pictures $(if $(FOR),-for $(FOR))

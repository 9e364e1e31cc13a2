# shellcheck shell=bash
# A fresh machine follows docs/start/quickstart.md. bin/vm/page.log has the commands and what they printed.

: "${work:?}" # from run.sh

default_steps() { echo page; }

# The machine gets only what the page asks for, and the image that stands in for the public one.
step_install() {
	power_on 1
	eventually on 1 true
	(cd bin/dist && tar -c holt-*-linux-amd64.tar.gz) | on 1 'tar -x'
	on 1 'cat >/srv/whoami.tar' <bin/images/whoami.tar
}

# commands prints the page's sh blocks for a machine without internet: whoami replaces nginx, and no certificate is ordered.
commands() {
	awk '/^```/ { inside = ($0 == "```sh"); next } inside' docs/start/quickstart.md | sed -E \
		-e 's,^(.*) --image[ =]nginx[^ ]*(.*),holt image import /srv/whoami.tar\n\1 --image holt.local/whoami:1\2 -- whoami --listen :80,' \
		-e '/holt-acme/ s/$/ --dry-run=server/'
}

step_page() {
	commands | on 1 'cat >/srv/page.sh'
	on 1 'bash -ev /srv/page.sh' </dev/null
	prints 'pod=web-' cat "$work/page.log"
}

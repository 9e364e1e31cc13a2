// Package packaging embeds Holt's files for systemd, so that holt install needs nothing but the binary.
//
// dist.sh builds a release with the module in tools. install.sh is the entry of the release's archive. The directory monitoring
// has the release's files for Prometheus and Grafana.
package packaging

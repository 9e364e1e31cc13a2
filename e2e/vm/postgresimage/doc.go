// Command postgresimage writes an image archive of the PostgreSQL that Debian has installed on this machine.
// The virtual machines import it. Its only argument is the archive's path.
package main

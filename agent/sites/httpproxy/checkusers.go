package httpproxy

// CheckUsers returns an error for the first line of an htpasswd file that the proxy ignores. The error quotes nothing of the file.
func CheckUsers(htpasswd []byte) error {
	_, err := parseUsers(htpasswd)
	return err
}

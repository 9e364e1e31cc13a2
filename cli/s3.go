package cli

import (
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/server/backup/s3"
)

// s3Flags adds the flags that say how to reach an S3 store.
func s3Flags(cmd *cobra.Command, c *s3.Config) {
	f := cmd.Flags()
	f.StringVar(&c.Endpoint, "s3-endpoint", "",
		"S3 endpoint for s3:// addresses, as https://HOST[:PORT] (default: $AWS_ENDPOINT_URL)")
	f.StringVar(&c.Region, "s3-region", "",
		"region of the bucket (default: $AWS_REGION, the region of an AWS endpoint, or us-east-1)")
	f.StringVar(&c.CredentialsFile, "s3-credentials-file", "", "file that sets AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (default: the environment)")
	f.StringVar(&c.CAFile, "s3-ca-file", "",
		"PEM file with the CA of the S3 endpoint (default: $AWS_CA_BUNDLE, or this machine's CAs)")
	f.BoolVar(&c.VirtualHost, "s3-virtual-host", false, "address the bucket as BUCKET.HOST instead of HOST/BUCKET")
}

// bucketFile is an item in the JSON of holt snapshot list, for a bucket or a directory.
type bucketFile struct {
	Name     string    `json:"name"`
	Uploaded time.Time `json:"uploaded"`
	Bytes    int64     `json:"bytes"`
}

func printFiles(cmd *cobra.Command, objects []s3.Object, output outputFlag) error {
	files := []bucketFile{}
	for _, object := range objects {
		files = append(files, bucketFile{Name: object.Key, Uploaded: object.LastModified, Bytes: object.Size})
	}
	if output.isJSON() {
		return printJSON(cmd, files)
	}
	t := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NAME\tUPLOADED\tBYTES")
	for _, file := range files {
		fmt.Fprintf(t, "%s\t%s\t%d\n", file.Name, file.Uploaded.Format(time.RFC3339), file.Bytes)
	}
	return t.Flush()
}

package s3

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
)

// maxDocument bounds an XML document, in bytes.
const maxDocument = 8 << 20

// fullCodes are the error codes with which MinIO and Ceph report that a bucket has reached its quota.
var fullCodes = []string{"XMinioAdminBucketQuotaExceeded", "QuotaExceeded"}

var errPastTheEnd = errors.New("the range begins past the end of the object")

// missingObject is an error that matches fs.ErrNotExist.
type missingObject struct{ error }

func (missingObject) Is(target error) bool { return target == fs.ErrNotExist }

// errorDocument is S3's error document.
type errorDocument struct {
	XMLName               xml.Name `xml:"Error"`
	Code, Message, Region string
}

// readDocument reads and closes the body of a successful response. A store may put an error there.
func readDocument(resp *http.Response) ([]byte, error) {
	defer resp.Body.Close()
	document, err := io.ReadAll(io.LimitReader(resp.Body, maxDocument))
	if err != nil {
		return nil, transient{err}
	}
	// A body that does not decode as an error document is the real response.
	var r errorDocument
	if xml.Unmarshal(document, &r) == nil {
		return nil, r.explain(resp.StatusCode)
	}
	return document, nil
}

// readError reads and closes a failed response to a request that was signed for region.
func readError(resp *http.Response, region string) error {
	defer resp.Body.Close()
	var r errorDocument
	_ = xml.NewDecoder(io.LimitReader(resp.Body, maxDocument)).Decode(&r) // without a document, the status is all there is to report
	actual := cmp.Or(resp.Header.Get("X-Amz-Bucket-Region"), r.Region, region)
	if actual != region && resp.StatusCode <= http.StatusBadRequest {
		return fmt.Errorf("the bucket is in the region %.40q: set --s3-region to that region, and --s3-endpoint to its endpoint", actual)
	}
	return r.explain(resp.StatusCode)
}

func (r errorDocument) explain(status int) error {
	advise := func(advice string) error {
		return fmt.Errorf("the store returned %d %.300q: %s", status, cmp.Or(r.Message, r.Code, http.StatusText(status)), advice)
	}
	switch {
	case r.Code == "ExpiredToken", r.Code == "InvalidToken":
		return advise("renew AWS_SESSION_TOKEN and its keys")
	case status == http.StatusInsufficientStorage, slices.Contains(fullCodes, r.Code):
		return advise("the bucket is full, so raise its quota or free up space")
	case status == http.StatusRequestedRangeNotSatisfiable:
		return errPastTheEnd
	case r.Code == "NoSuchKey":
		return missingObject{advise("check the bucket and the object name")}
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return advise("check the credentials, their permissions and this machine's clock")
	case status == http.StatusNotFound:
		return advise("check the bucket and the object name")
	case status >= http.StatusInternalServerError, status == http.StatusOK, status == http.StatusTooManyRequests,
		status == http.StatusRequestTimeout, r.Code == "RequestTimeout", r.Code == "OperationAborted":
		return transient{advise("try again later")}
	}
	return advise("check the name, --s3-endpoint and --s3-region")
}

package delivery

import (
	"net/http"

	"github.com/minio/minio-go/v7"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
)

// checksumField returns the field of a part for an algorithm, or nil for the newer algorithms that few servers know.
func checksumField(p *minio.CompletePart, a checksum.Algorithm) *string {
	return map[checksum.Algorithm]*string{
		checksum.CRC32: &p.ChecksumCRC32, checksum.CRC32C: &p.ChecksumCRC32C, checksum.CRC64NVME: &p.ChecksumCRC64NVME,
		checksum.SHA1: &p.ChecksumSHA1, checksum.SHA256: &p.ChecksumSHA256,
	}[a]
}

func findChecksum(sums []checksum.Value, a checksum.Algorithm) checksum.Value {
	for _, sum := range sums {
		if sum.Algorithm == a {
			return sum
		}
	}
	return checksum.Value{}
}

// addChecksum asks the target to verify and store the original's checksum, and returns it. The result is zero if the
// upload cannot reproduce that checksum.
func addChecksum(o *replication.Replica, headers map[string]string) (none checksum.Value) {
	if len(o.Sums) == 0 || checksumField(new(minio.CompletePart), o.Sums[0].Algorithm) == nil {
		return none
	}
	sum := o.Sums[0]
	for _, p := range o.Parts {
		if findChecksum(p.Sums, sum.Algorithm).IsZero() {
			return none
		}
	}
	switch {
	case len(o.Parts) > 0:
		headers["x-amz-checksum-algorithm"], headers["x-amz-checksum-type"] = sum.Algorithm.String(), sum.Type.String()
	case o.Size > object.MaxPutSize, sum.Type == checksum.Composite:
		return none
	default:
		headers[sum.Algorithm.Header()] = sum.String()
	}
	return sum
}

// addPartChecksum stores the checksum of a part in to, and returns it as a header.
func addPartChecksum(to *minio.CompletePart, p replication.Part, a checksum.Algorithm) http.Header {
	header := http.Header{}
	if field := checksumField(to, a); field != nil {
		*field = findChecksum(p.Sums, a).String()
		header.Set(a.Header(), *field)
	}
	return header
}

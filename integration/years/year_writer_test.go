//go:build year

package years

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// The lifecycle rule of the bucket "locked" removes a version after so many days, unless the version is locked.
const currentDays, noncurrentDays = 15, 5

// version is an acknowledged write.
type version struct {
	path, query   string
	content, size int       // arguments of body
	locked        time.Time // until
	due           time.Time // before this, only the writer may delete the version
}

// writer keeps the disks at their level with the bucket "data", and writes versions with locks into "locked".
type writer struct {
	*year
	rng      *rand.Rand
	serial   int
	objects  []version
	versions []version
	doubtful []string // paths whose last request has failed, and which are to be deleted
	others   int64    // live bytes of the other buckets
	peak     float64
}

func newWriter(y *year, rng *rand.Rand) *writer {
	w := &writer{year: y, rng: rng}
	testutil.MustGet(w.send(y.nodes[0], "PUT", version{path: "/locked"}, nil,
		"x-amz-bucket-object-lock-enabled", "true"))(y.t)
	testutil.MustGet(w.send(y.nodes[0], "PUT", version{path: "/locked", query: "lifecycle"}, fmt.Appendf(nil,
		`<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration><Days>%d</Days></Expiration>
		<NoncurrentVersionExpiration><NoncurrentDays>%d</NoncurrentDays></NoncurrentVersionExpiration></Rule>
		</LifecycleConfiguration>`, currentDays, noncurrentDays)))(y.t)
	return w
}

// send signs with the time of the node, as a client with the same wrong time source would. headers has names and
// values.
func (w *writer) send(n *node, method string, v version, body []byte, headers ...string) (*wire.Reply, error) {
	to := n.Target()
	r := &wire.Request{
		Method: method, Host: to.Host(), Path: v.path, Query: v.query, Body: body, SHA256: "UNSIGNED-PAYLOAD",
	}
	for pair := range slices.Chunk(headers, 2) {
		r.Set(pair[0], pair[1])
	}
	sum := md5.Sum(body)
	if body != nil {
		r.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	to.Signer().SignV4(r, time.Now().Add(time.Duration(n.skew.Load())*time.Second))
	reply, err := to.Send(r)
	if err != nil {
		return new(wire.Reply), err
	}
	if reply.Status >= 300 || method == "PUT" && bytes.Contains(reply.Body, []byte("<Error>")) {
		err = fmt.Errorf("%s %s: %d %s", method, v.path, reply.Status, reply.Body)
	}
	return reply, err
}

// work is one day. Live data is at 60 % of the disks, and rises to 85 % three times a year.
func (w *writer) work(n int) {
	if others, err := w.liveBytes("locked", "restic"); err == nil {
		w.others = others
	}
	w.doubtful = slices.DeleteFunc(w.doubtful, func(path string) bool {
		_, err := w.send(w.anyNode(), "DELETE", version{path: path}, nil)
		return err == nil
	})
	w.remove()
	w.remove()
	w.copy()
	level := 0.6 + 0.25*min(1, max(0, 20-math.Abs(float64(n%120-70)))/15)
	w.resize(int64(level*float64(w.fits.Load()))-w.others, 24)
	w.peak = max(w.peak, float64(w.size()+w.others)/float64(w.fits.Load()))
	w.writeVersion(n)
	_ = w.verify(w.objects[w.rng.IntN(len(w.objects))], "GET") // finish reads all again
	for i, v := range w.versions {
		if left := time.Until(v.due); left > 0 && (left < 3**day || i%10 == n%10) {
			_ = w.verify(v, "HEAD")
			w.attack(v)
		}
	}
}

// size returns the bytes of the objects. Copies count once.
func (w *writer) size() (sum int64) {
	seen := make(map[int]bool)
	for _, o := range w.objects {
		if !seen[o.content] {
			sum, seen[o.content] = sum+int64(o.size), true
		}
	}
	return sum
}

// resize makes at most so many requests to bring the objects to a size.
func (w *writer) resize(size int64, requests int) {
	for ; requests > 0 && w.size() > size; requests-- {
		w.remove()
	}
	for ; requests > 0 && w.size() < size; requests-- {
		w.serial++
		o := version{content: w.serial, size: 1<<20 + w.rng.IntN(7<<20)}
		if !w.add(o, body(o.content, o.size)) {
			return
		}
	}
}

func (w *writer) add(o version, body []byte, headers ...string) bool {
	w.serial++
	o.path, o.due = fmt.Sprint("/data/", w.serial), time.Now().AddDate(1, 0, 0)
	_, err := w.send(w.anyNode(), "PUT", o, body, headers...)
	if err == nil {
		w.objects = append(w.objects, o)
	} else {
		w.doubtful = append(w.doubtful, o.path)
	}
	return err == nil
}

func (w *writer) remove() {
	i := w.rng.IntN(len(w.objects))
	if _, err := w.send(w.anyNode(), "DELETE", w.objects[i], nil); err != nil {
		w.doubtful = append(w.doubtful, w.objects[i].path)
	}
	w.objects = slices.Delete(w.objects, i, i+1)
}

// copy copies an object to a new key, and onto itself.
func (w *writer) copy() {
	o := w.objects[w.rng.IntN(len(w.objects))]
	w.add(o, nil, "x-amz-copy-source", o.path)
	_, _ = w.send(w.anyNode(), "PUT", o, nil, "x-amz-copy-source", o.path, "x-amz-metadata-directive", "REPLACE",
		"x-amz-meta-mtime", fmt.Sprint(w.serial)) // the content is the same after any outcome
}

// writeVersion writes a version without a lock, with a lock that outlasts the rule, or with one that outlasts the test.
func (w *writer) writeVersion(n int) {
	w.serial++
	v := version{
		path: fmt.Sprint("/locked/", n), content: w.serial, size: []int{2 << 10, 60 << 10, 700 << 10}[w.rng.IntN(3)],
		due: time.Now().Add((currentDays + noncurrentDays) * *day),
	}
	var lock []string
	if length := []time.Duration{0, 40 * *day, 30 * 24 * time.Hour}[n%3]; length > 0 {
		v.locked = time.Now().Add(length).Truncate(time.Second)
		v.due, lock = v.locked, []string{
			"x-amz-object-lock-mode", "COMPLIANCE",
			"x-amz-object-lock-retain-until-date", v.locked.UTC().Format(time.RFC3339),
		}
	}
	if r, err := w.send(w.nodes[w.rng.IntN(len(w.nodes))], "PUT", v, body(v.content, v.size), lock...); err == nil {
		v.query = "versionId=" + r.Header.Get("x-amz-version-id")
		w.versions = append(w.versions, v)
	}
}

// attack tries to delete a locked version through any node, whatever its clock says.
func (w *writer) attack(v version) {
	if v.locked.IsZero() {
		return
	}
	_, err := w.send(w.nodes[w.rng.IntN(len(w.nodes))], "DELETE", v, nil)
	if err == nil && time.Now().Before(v.locked) {
		w.t.Errorf("%s was deleted %v before the end of its lock", v.path, time.Until(v.locked))
	}
}

// verify fails the test if a version is gone before its time, or has other bytes. It returns other errors.
func (w *writer) verify(v version, method string) error {
	switch r, err := w.send(w.anyNode(), method, v, nil); {
	case r.Status == 404 && time.Now().Before(v.due):
		w.t.Errorf("%s is gone, %v before its time", v.path, time.Until(v.due))
	case r.Status == 404:
	case err != nil:
		return err
	case method == "GET" && !bytes.Equal(r.Body, body(v.content, v.size)):
		w.t.Errorf("%s has other bytes than were written", v.path)
	}
	return nil
}

func (w *writer) finish() {
	for _, v := range slices.Concat(w.objects, w.versions) {
		testutil.Must(w.t, w.verify(v, "GET"))
	}
	expired := 0
	for _, v := range w.versions {
		if r, _ := w.send(w.anyNode(), "HEAD", v, nil); r.Status == 404 {
			expired++
		}
	}
	w.logf("%d objects and %d versions are right, %d of which have expired; live data has peaked at %.0f %%",
		len(w.objects), len(w.versions), expired, 100*w.peak)
	if *days >= 365 && (expired < len(w.versions)/3 || w.peak < 0.84) {
		w.t.Error("want a third of the versions expired, and a peak of 85 %")
	}
}

// liveBytes returns the size of all versions in buckets. Equal bodies count once.
func (w *writer) liveBytes(buckets ...string) (sum int64, _ error) {
	seen := make(map[string]bool)
	for _, bucket := range buckets {
		for query := "versions"; query != ""; {
			var page struct {
				IsTruncated         bool
				NextKeyMarker       string
				NextVersionIDMarker string `xml:"NextVersionIdMarker"`
				Version             []struct {
					ETag string
					Size int64
				}
			}
			r, err := w.send(w.anyNode(), "GET", version{path: "/" + bucket, query: query}, nil)
			if err = cmp.Or(err, xml.Unmarshal(r.Body, &page)); err != nil {
				return 0, err
			}
			for _, v := range page.Version {
				if !seen[v.ETag] {
					sum, seen[v.ETag] = sum+v.Size, true
				}
			}
			query = ""
			if page.IsTruncated {
				query = "key-marker=" + wire.Escape(page.NextKeyMarker, false) + "&version-id-marker=" +
					page.NextVersionIDMarker + "&versions"
			}
		}
	}
	return sum, nil
}

package s3source

import (
	"fmt"
	"slices"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
)

func FuzzListing(f *testing.F) {
	f.Add([]byte(`<ListVersionsResult><EncodingType>url</EncodingType><Version><Key>a+%2B</Key>` +
		`<VersionId>null</VersionId><IsLatest>true</IsLatest></Version><DeleteMarker><IsLatest>true</IsLatest>` +
		`<LastModified>2020-01-01T00:00:00Z</LastModified></DeleteMarker></ListVersionsResult>`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var p listing
		if decode(data, &p) != nil || p.normalize() != nil || len(p.Entries) == 0 {
			return
		}
		sorted := slices.Clone(p.Entries)
		sortVersions(sorted)
		for _, e := range p.Entries {
			if !slices.Contains(sorted, e) || e.IsLatest && !sorted[0].IsLatest {
				t.Fatalf("sorting has lost or displaced %+v", e)
			}
		}
	})
}

const minioLifecycle = `<LifecycleConfiguration><Rule><Status>Enabled</Status><Expiration><Days>3</Days>` +
	`<ExpiredObjectAllVersions>true</ExpiredObjectAllVersions></Expiration></Rule><Rule><Status>Enabled</Status>` +
	`<Transition><Days>1</Days><StorageClass>COLD</StorageClass></Transition></Rule>` +
	`<ExpiryUpdatedAt>2025-01-01T00:00:00Z</ExpiryUpdatedAt></LifecycleConfiguration>`

func cleanLifecycle(document []byte) (cleaned string, notes int64) {
	run, settings := migrate.NewRun(migrate.Options{}), migrate.Settings{Documents: map[string][]byte{}}
	AddSetting(run, &settings, "b", "lifecycle", document)
	return string(settings.Documents["lifecycle"]), run.End(nil).Changed
}

func TestForeignElementsAreRemovedAndReported(t *testing.T) {
	const want = `<LifecycleConfiguration><Rule><Status>Enabled</Status><Expiration><Days>3</Days></Expiration>` +
		`<Filter></Filter></Rule></LifecycleConfiguration>`
	if got, notes := cleanLifecycle([]byte(minioLifecycle)); got != want || notes != 2 {
		t.Errorf("got %s with %d notes, want %s with 2", got, notes, want)
	}
}

func FuzzSetting(f *testing.F) {
	f.Add([]byte(minioLifecycle))
	f.Fuzz(func(t *testing.T, data []byte) {
		once, _ := cleanLifecycle(data)
		if _, notes := cleanLifecycle([]byte(once)); notes > 0 {
			t.Errorf("%s still has foreign elements", once)
		}
	})
}

func TestOnlySettingsWithAnEffectAreKept(t *testing.T) {
	const list = "<ListMetricsConfigurationsResult><IsTruncated>false</IsTruncated>%s</ListMetricsConfigurationsResult>"
	for document, want := range map[string]int{
		fmt.Sprintf(list, ""): 0, fmt.Sprintf(list, "<MetricsConfiguration><Id>a</Id></MetricsConfiguration>"): 1,
		"<R><Payer>BucketOwner</Payer></R>": 0, "<R><Payer>Requester</Payer></R>": 1,
		"<ListBucketResult><Name>b</Name></ListBucketResult>": 0,
	} {
		s := migrate.Settings{Documents: map[string][]byte{}}
		AddSetting(migrate.NewRun(migrate.Options{}), &s, "b", "any", []byte(document))
		if len(s.Documents) != want {
			t.Errorf("%s gave the settings %s, want %d", document, s.Documents, want)
		}
	}
}

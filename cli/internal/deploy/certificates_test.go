package deploy

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"maps"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
	"holdfast/cli/internal/site"
	"holdfast/test/tier"
)

var (
	epoch            = time.Unix(0, 0)
	certificateFiles = []string{"ca.pem", "n1/nats.pem", "n2/nats.pem", "n3/nats.pem"}
)

func noSites() error { return nil }

func (w *world) read(name string) string {
	content, err := os.ReadFile(filepath.Join(w.dir, name))
	w.must(err)
	return string(content)
}

func (w *world) parse(text string) *x509.Certificate {
	block, _ := pem.Decode([]byte(text))
	certificate, err := x509.ParseCertificate(block.Bytes)
	w.must(err)
	return certificate
}

// backdate gives the certificate in a file the date of release 0.5, and signs it with the authority in a directory.
func (w *world) backdate(name, signerDir string, change func(*x509.Certificate)) {
	signer, err := tls.LoadX509KeyPair(filepath.Join(signerDir, "ca.pem"), filepath.Join(signerDir, "authority/ca.key"))
	w.must(err)
	template := w.parse(w.read(name))
	template.NotBefore = epoch.AddDate(0, 0, -1)
	if change != nil {
		change(template)
	}
	if template.IsCA {
		signer.Leaf = template
	}
	der, err := x509.CreateCertificate(rand.Reader, template, signer.Leaf, template.PublicKey, signer.PrivateKey)
	w.must(err)
	w.write(name, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
}

// misdatedSite returns a site that runs with certificates of 1969.
func misdatedSite(t *testing.T) *world {
	w := secureSite(t, "n1=n1.test n2=n2.test n3=n3.test")
	w.nodes = map[string]*model{}
	for _, name := range memberNames {
		w.nodes[name+".test"] = &model{world: w, name: name, files: map[string]plan.Found{}}
	}
	for _, name := range certificateFiles {
		w.backdate(name, w.dir, nil)
	}
	key := w.read("authority/ca.key")
	w.must(os.Remove(filepath.Join(w.dir, "authority/ca.key")))
	w.must(w.deploy(Options{}))
	w.write("authority/ca.key", key)
	return w
}

// wantRenewed checks the directory, and the files that the nodes have loaded.
func (w *world) wantRenewed() {
	w.Helper()
	for _, name := range certificateFiles {
		begin := w.parse(w.read(name)).NotBefore
		if !begin.Equal(epoch) {
			w.Errorf("%s is valid from %v", name, begin)
		}
	}
	for _, node := range w.nodes {
		for _, name := range []string{site.AuthorityFile, site.CertFile} {
			if string(node.loaded[plan.ConfigDirectory+name].Content) != w.read(strings.Replace(name, site.CertFile, node.name+"/"+name, 1)) {
				w.Errorf("%s has not loaded the directory's %s", node.name, name)
			}
		}
	}
}

func TestANewSiteIsDatedFrom1970(t *testing.T) {
	w := secureSite(t, "n1=n1.test n2=n2.test n3=n3.test")
	w.wantRenewed()
}

func TestCertificatesOf1969AreRenewedForOldAndNewClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := misdatedSite(t)
		before := w.contents()
		w.must(w.deploy(Options{DryRun: true}))
		shown := w.out.String()
		if !maps.Equal(before, w.contents()) || len(w.changes) > 0 {
			t.Errorf("a dry run has changed the directory, or done %v", w.changes)
		}
		w.must(w.deploy(Options{}))
		w.wantRenewed()
		if strings.Count(shown, "ca.pem") != 2 || !strings.Contains(shown, "change certificate ca.pem") || !strings.HasPrefix(w.out.String(), shown) {
			t.Errorf("the dry run shows\n%s\nand the deployment\n%s", shown, &w.out)
		}
		if len(w.did(remote.Restart)) > 0 {
			t.Errorf("a reload is enough, but the changes are %v", w.changes)
		}

		versions := func(name string) []*x509.Certificate {
			return []*x509.Certificate{w.parse(before[filepath.Join(w.dir, name)]), w.parse(w.read(name))}
		}
		for _, name := range certificateFiles {
			old, renewed := versions(name)[0], versions(name)[1]
			sameKey := bytes.Equal(old.RawSubjectPublicKeyInfo, renewed.RawSubjectPublicKeyInfo)
			sameName := bytes.Equal(old.RawSubject, renewed.RawSubject)
			sameExtensions := reflect.DeepEqual(old.Extensions, renewed.Extensions)
			if !sameKey || !sameName || !sameExtensions || !old.NotAfter.Equal(renewed.NotAfter) {
				t.Errorf("%s: more than the date has changed", name)
			}
			if old.SerialNumber.Cmp(renewed.SerialNumber) == 0 {
				t.Errorf("%s has kept its serial number", name)
			}
		}
		for _, authority := range versions("ca.pem") {
			roots := x509.NewCertPool()
			roots.AddCert(authority)
			for _, certificate := range versions("n2/nats.pem") {
				_, err := certificate.Verify(x509.VerifyOptions{Roots: roots, DNSName: "n2.test"})
				w.must(err)
			}
		}
		w.must(w.deploy(Options{}))
		if len(w.changes) > 0 {
			t.Errorf("the next deployment does %v", w.changes)
		}
	})
}

func TestAnInterruptedRenewalIsCompleted(t *testing.T) {
	for done := range len(certificateFiles) + 1 {
		synctest.Test(t, func(t *testing.T) {
			w := misdatedSite(t)
			d, err := openDirectory(w.dir)
			w.must(err)
			if len(d.steps) != len(certificateFiles) {
				t.Fatalf("the plan is\n%s", d.describeSteps())
			}
			w.must(site.Perform(d.steps[:done]))
			w.must(w.deploy(Options{}))
			w.wantRenewed()
		})
	}
}

func TestASiteWithoutItsAuthorityKeyDeploysWithAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := misdatedSite(t)
		w.must(os.Remove(filepath.Join(w.dir, "authority/ca.key")))
		before := w.contents()
		w.must(w.deploy(Options{}))
		if !strings.Contains(w.out.String(), "warning: Firefox") || !maps.Equal(before, w.contents()) {
			t.Errorf("the directory has changed, or the warning is missing:\n%s", &w.out)
		}
	})
}

func TestARenewalKeepsTheNewHostOfAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := misdatedSite(t)
		w.write(site.SharedFile, strings.Replace(w.read(site.SharedFile), "n2.test", "new.test", 1))
		d, err := openDirectory(w.dir)
		w.must(err)
		w.must(d.prepare())
		pair, err := tls.X509KeyPair([]byte(w.read("n2/nats.pem")), []byte(w.read("n2/nats.key")))
		w.must(err)
		w.must(pair.Leaf.VerifyHostname("new.test"))
	})
}

func TestTheRemedyForALostAuthorityKeyCertifiesANewHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := secureSite(t, "n1=old.test")
		w.nodes = map[string]*model{"new.test": {world: w, name: "n1", files: map[string]plan.Found{}}}
		w.must(os.Remove(filepath.Join(w.dir, "authority/ca.key")))
		w.write(site.SharedFile, strings.Replace(w.read(site.SharedFile), "old.test", "new.test", 1))
		w.refused(Options{}, "run `holdfast authority add`, give the clients the new ca.pem, run `holdfast authority switch`, and only then deploy")
		s, err := site.Open(w.dir)
		w.must(err)
		_, err = s.AddAuthority(time.Now(), x509.ECDSA)
		w.must(err)
		client := w.read("ca.pem")
		_, err = s.SwitchAuthority(noSites)
		w.must(err)
		w.must(w.deploy(Options{}))
		if !w.accepts(client, w.nodes["new.test"].content(site.CertFile), "new.test") {
			t.Error("a client with the new ca.pem refuses the member")
		}
	})
}

func TestARenewalLeavesTheOperatorsCertificatesAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, other := misdatedSite(t), secureSite(t, "n1=other.test")
		w.backdate("n1/nats.pem", other.dir, nil)
		foreign, added := w.read("n1/nats.pem"), other.read("ca.pem")
		w.write("ca.pem", "# ours\n"+w.read("ca.pem")+added)
		w.must(w.deploy(Options{}))
		authorities := w.read("ca.pem")
		if !strings.HasPrefix(authorities, "# ours\n") || !strings.HasSuffix(authorities, added) || !w.parse(authorities).NotBefore.Equal(epoch) {
			t.Errorf("ca.pem is now\n%s", authorities)
		}
		if w.read("n1/nats.pem") != foreign {
			t.Error("a certificate from another authority was replaced")
		}

		w.backdate("ca.pem", w.dir, func(c *x509.Certificate) {
			c.RawSubject, c.Subject = nil, pkix.Name{Organization: []string{"the operator"}}
		})
		own := w.read("ca.pem") + added
		w.write("ca.pem", own)
		w.must(w.deploy(Options{}))
		if w.read("ca.pem") != own {
			t.Error("the operator's authority was replaced")
		}
	})
}

func TestTheCertificatesThatRelease05WroteAreRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := deployedByRelease(t, "0.5")
		roots := x509.NewCertPool()
		roots.AddCert(w.parse(w.read("ca.pem")))
		w.must(w.deploy(Options{}))
		w.wantRenewed()
		_, err := w.parse(w.read("n1/nats.pem")).Verify(x509.VerifyOptions{Roots: roots, DNSName: "n1.test"})
		w.must(err)
	})
}

func (w *world) accepts(authorities, certificate, host string) bool {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(authorities))
	_, err := w.parse(certificate).Verify(x509.VerifyOptions{Roots: roots, DNSName: host})
	return err == nil
}

// The rule: a client that takes ca.pem after each add and each finish accepts every node at every moment, and in the
// end it accepts no certificate from before.
func TestAReplacementOfTheAuthorityLocksOutNoClient(t *testing.T) {
	tier.Long(t)
	for seed := range uint64(3) {
		synctest.Test(t, func(t *testing.T) {
			w, random := secureSite(t, "n1=n1.test n2=n2.test n3=n3.test"), mathrand.New(mathrand.NewPCG(seed, 0))
			w.nodes = map[string]*model{}
			for _, name := range memberNames {
				w.nodes[name+".test"] = &model{world: w, name: name, files: map[string]plan.Found{}}
			}
			w.must(w.deploy(Options{}))
			s, err := site.Open(w.dir)
			w.must(err)
			first, client := w.read("n1/nats.pem"), w.read("ca.pem")
			for step := 0; w.accepts(client, first, "n1.test"); step++ {
				if step == 500 {
					t.Fatalf("seed %d: the replacement does not end:\n%s", seed, &w.out)
				}
				action := random.IntN(8)
				switch action {
				case 0:
					if _, err := s.AddAuthority(time.Now(), x509.ECDSA); err == nil {
						client = w.read("ca.pem")
					}
				case 1, 2:
					_, _ = s.SwitchAuthority(noSites) // it may be refused
				case 3:
					if _, err := s.FinishAuthority(noSites); err == nil {
						client = w.read("ca.pem")
					}
				case 4:
					if random.IntN(3) == 0 {
						w.must(os.RemoveAll(filepath.Join(w.dir, site.AuthorityDir)))
					}
				default:
					w.faultAt, w.fault = 1+random.IntN(40), w.all((*model).disconnect)
					_ = w.deploy(Options{}) // the fault may end it
					if len(w.did(remote.Restart)) > 0 {
						t.Fatalf("seed %d: a reload is enough, but the changes are %v", seed, w.changes)
					}
				}
				if random.IntN(4) == 0 {
					time.Sleep(time.Hour) // a machine takes an unconfirmed change back
				}
				for host, node := range w.nodes {
					if !w.accepts(client, string(node.loaded[plan.ConfigDirectory+site.CertFile].Content), host) {
						t.Fatalf("seed %d: after step %d with action %d, the client refuses %s", seed, step, action, host)
					}
				}
			}
		})
	}
}

func TestTheOldAuthorityStaysUntilEveryMachineHasItsNewCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := secureSite(t, "n1=n1.test")
		w.nodes = map[string]*model{"n1.test": {world: w, name: "n1", files: map[string]plan.Found{}}}
		w.must(w.deploy(Options{}))
		s, err := site.Open(w.dir)
		w.must(err)
		_, err = s.AddAuthority(time.Now(), x509.ECDSA)
		w.must(err)
		_, err = s.SwitchAuthority(noSites)
		w.must(err)
		steps, err := s.Plan(time.Now())
		w.must(err)
		w.must(site.Perform(steps)) // as a deployment does that is then taken back
		if _, err := s.FinishAuthority(noSites); err == nil || !strings.Contains(err.Error(), "the machine of member n1") {
			t.Fatalf("before the deployment: %v", err)
		}
		w.must(w.deploy(Options{}))
		_, err = s.FinishAuthority(noSites)
		w.must(err)
	})
}

func TestAnExchangedAuthorityStopsTheDeployment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, other := misdatedSite(t), secureSite(t, "n1=other.test")
		for _, name := range []string{"ca.pem", "authority/ca.key"} {
			w.write(name, other.read(name))
		}
		w.refused(Options{}, "replace the authority with `holdfast authority`")
		for _, name := range certificateFiles[1:] {
			w.must(os.Remove(filepath.Join(w.dir, name)))
		}
		w.must(w.deploy(Options{}))
		w.wantRenewed()
	})
}

func TestTheOperatorsCertificateNeedsItsAuthorityInTheContexts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, other := misdatedSite(t), secureSite(t, "n1=other.test")
		w.backdate("n1/nats.pem", other.dir, func(c *x509.Certificate) { c.NotBefore = time.Now() })
		const warning = "has signed your own certificate"
		w.must(w.deploy(Options{}))
		warned := strings.Count(w.out.String(), warning)
		w.write("ca.pem", w.read("ca.pem")+other.read("ca.pem"))
		w.must(w.deploy(Options{}))
		if warned != 1 || strings.Contains(w.out.String(), warning) {
			t.Errorf("%d warnings without the authority, and with it:\n%s", warned, &w.out)
		}
	})
}

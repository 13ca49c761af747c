package cli

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
)

// portAndKey returns an application whose envFile gets a readable variable, and then a secret one.
func portAndKey() map[string]string {
	return map[string]string{
		"Dockerfile":   copiesAll,
		".env.example": "APP_PORT=8000\nPAYMENT_SECRET_KEY=\n",
		"compose.yaml": "services: {web: {build: ., env_file: .env, ports: ['${APP_PORT:-8000}:8000']}}",
	}
}

func TestP11DeletingALineAsInitAdvisesExposesNothing(t *testing.T) {
	wantParts(t, initIn(t, portAndKey()), "delete their lines", "stay readable in Git: APP_PORT.")
	file := editSecret(t, "production.sops.env", "/^APP_PORT/d; s/KEY=/&hunter2/")
	wantParts(t, file, "PAYMENT_SECRET_KEY=ENC[")
	wantNoParts(t, file, "hunter2", "\n# not secret")
}

func TestP11LintNotesAPasswordThatTheUserHasMadeReadable(t *testing.T) {
	initIn(t, portAndKey())
	editSecret(t, "production.sops.env", "s/PORT=/&81/; s/KEY=/&hunter2/")
	wantNoParts(t, run(t, "lint").err, "readable")

	t.Setenv("VISUAL", "sed -i '/^PAYMENT/i# not secret'")
	edit := run(t, "secret", "edit", "production.sops.env", "--readable", "PAYMENT_SECRET_KEY")
	wantParts(t, textOfFile(t, "production.sops.env"), "PAYMENT_SECRET_KEY=hunter2")
	for _, got := range []outcome{edit, run(t, "lint")} {
		text := words(got.out + got.err)
		const want = "PAYMENT_SECRET_KEY looks like a password"
		if got.code != 0 || strings.Count(text, want) != 1 || !strings.Contains(text, "production.sops.env:") {
			t.Errorf("want one note with a line: %+v", got)
		}
		wantNoParts(t, text, "hunter2", "APP_PORT", "more)")
	}
}

// ignoredEnvFile returns an application whose service needs a file that Git ignores.
func ignoredEnvFile() map[string]string {
	return map[string]string{
		".gitignore":        ".env*\n",
		".env.production":   "DB_PASSWORD=hunter2\n",
		"Dockerfile":        copiesAll,
		"compose.prod.yaml": "services: {app: {build: ., env_file: .env.production, ports: ['3000:3000']}}",
	}
}

func TestP11InitReplacesAnIgnoredFileOfAnyName(t *testing.T) {
	summary := initIn(t, ignoredEnvFile())
	wantParts(t, summary, "no value yet: DB_PASSWORD.", "instead of .env.production,")
	wantNoParts(t, summary, "Add the missing files", "compose.yaml", "Fix what this reports")
	editSecret(t, "production.sops.env", "s/=$/=hunter3/")
	for _, script := range []string{"true", "rm .env.production"} { // a colleague's clone lacks the file
		clitest.Shell(t, script)
		if got := run(t, "render"); got.code != 0 || !strings.Contains(got.out, "DB_PASSWORD") {
			t.Errorf("after %s: %+v", script, got)
		}
	}
}

func TestP11InitAndLintAgreeOnAnIgnoredFile(t *testing.T) {
	const settings = "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: shop}\nspec:\n  compose:\n  "
	const entry = "- {name: shop, files: [compose.prod.yaml], envFile: production.sops.env}"
	for _, script := range []string{"true", "rm .env.production"} {
		files := ignoredEnvFile()
		files["mainstay.yaml"] = settings + "- {name: shop, files: [compose.prod.yaml]}\n"
		initIn(t, files)
		clitest.Shell(t, script)
		summary, lint := words(run(t, "init").out), words(run(t, "lint").out)
		wantParts(t, summary, "Git ignores .env.production,", entry)
		wantParts(t, lint, "give the project an envFile")
		wantNoParts(t, summary+lint, "--force", "Add the missing files")

		writeFile(t, "mainstay.yaml", settings+entry+"\n")
		wantParts(t, words(run(t, "init").out), "Wrote production.sops.env")
		if got := run(t, "lint"); got.code != 0 {
			t.Errorf("the advice does not work: %+v", got)
		}
	}
}

func TestP11LintNotesPreviewsWithTheDataOfTheirProject(t *testing.T) {
	const settings = "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: a}\nspec:\n" +
		"  backups: {repository: /mnt/nas}\n  previews:\n    project: shop\n    domain: a.test\n    dataFrom: "
	inDirectory(t, map[string]string{
		"mainstay.yaml":        settings + "shop\n",
		"shop/compose.yaml":    "services: {web: {image: web}}",
		"staging/compose.yaml": "services: {web: {image: web}}",
	})
	createKey(t)
	got := run(t, "lint")
	wantParts(t, words(got.out+got.err), "mainstay.yaml:9:", "unreviewed code", "no problems")
	writeFile(t, "mainstay.yaml", settings+"staging\n")
	got = run(t, "lint")
	wantNoParts(t, got.out+got.err, "unreviewed code")
}

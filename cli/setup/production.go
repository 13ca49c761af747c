package setup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/mail"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/secrets"
	"github.com/mainstay-cluster/mainstay/controllers/alerts/receiver"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/internal/restic"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

const (
	letsEncrypt  = "https://acme-v02.api.letsencrypt.org/directory"
	backupSecret = "backup"
	// hourly limits what a lost node costs. The default schedule cannot change, because clusters rely on it (P17).
	hourly       = "0 * * * *"
	alertsSecret = "alerts"
)

// production holds the user's choices for certificates, backups and alerts. An empty one is not set up.
type production struct {
	acmeEmail, backups, alerts string
	keyFile                    string

	isInteractive bool           // the choices were asked for on a terminal
	answers       *bufio.Scanner // set if isInteractive is
	questions     io.Writer
}

// choice is a flag of `init` that is also a question.
type choice struct {
	flag, usage, question string
	value                 *string
	check                 func(string) error
}

func (p *production) choices() []choice {
	return []choice{{
		flag:     "acme-email",
		usage:    "get certificates from Let's Encrypt, with this contact `ADDRESS`; accepts its terms of service",
		question: "E-mail address for certificates from Let's Encrypt (you accept its terms of service)",
		value:    &p.acmeEmail,
		check:    checkEmail,
	}, {
		flag:     "backups",
		usage:    "back up to this `TARGET`: a directory, s3:URL, sftp:USER@HOST:/PATH or rest:URL",
		question: "Backup target, such as /mnt/nas/backups or s3:https://HOST/BUCKET",
		value:    &p.backups,
		check:    checkBackupTarget,
	}, {
		flag:     "alerts",
		usage:    "send alerts to this receiver, given as `TYPE=URL`; the URL is stored encrypted",
		question: "Alert receiver, such as ntfy=https://ntfy.sh/TOPIC or slack=URL",
		value:    &p.alerts,
		check:    checkReceiver,
	}}
}

// checkBackupTarget refuses s3://BUCKET/PATH. In the forms that restic documents, a doubtful host only gets a note.
func checkBackupTarget(target string) error {
	if err := restic.CheckS3Host(target); err != nil && strings.HasPrefix(target, "s3://") {
		return err
	}
	return restic.ValidateTarget(target)
}

func (p *production) addFlags(cmd *cobra.Command) {
	for _, c := range p.choices() {
		cmd.Flags().StringVar(c.value, c.flag, "", c.usage)
	}
	cmd.Flags().StringVar(&p.keyFile, "key-file", "",
		"`FILE` with the key, if the repository names none yet; created if missing (default: ~/mainstay-NAME.key)")
}

func checkEmail(text string) error {
	if address, err := mail.ParseAddress(text); err != nil || address.Address != text {
		return errors.New("must be an e-mail address")
	}
	return nil
}

// checkReceiver never repeats the text, which is secret.
func checkReceiver(text string) error {
	types := []string{
		object.ReceiverAlertmanager, object.ReceiverDiscord, object.ReceiverEmail, object.ReceiverJSON,
		object.ReceiverNtfy, object.ReceiverSlack, object.ReceiverTeams,
	}
	kind, address, _ := strings.Cut(text, "=")
	if parsed, err := url.Parse(address); err != nil || parsed.Host == "" || !slices.Contains(types, kind) {
		return errors.New("must be TYPE=URL, with one of the types " + strings.Join(types, ", "))
	}
	if err := (receiver.Target{Type: kind, Address: redact.NewSecret(address)}).Check(); err != nil {
		return fmt.Errorf("is not valid: %w", err)
	}
	return nil
}

func (p *production) hasChoices() bool { return p.acmeEmail != "" || p.backups != "" || p.alerts != "" }

func (p *production) checkFlags() error {
	for _, c := range p.choices() {
		if err := c.check(*c.value); *c.value != "" && err != nil {
			return fmt.Errorf("--%s %w", c.flag, err)
		}
	}
	return nil
}

// ask asks for each choice until the answer is valid or empty.
func (p *production) ask(in io.Reader, out io.Writer) error {
	p.isInteractive = true
	fmt.Fprintln(out, "Three questions set up the cluster for production. Press Enter to skip one.")
	lines := bufio.NewScanner(in)
	p.answers, p.questions = lines, out
	for _, c := range p.choices() {
		for {
			fmt.Fprintf(out, "%s:\n> ", c.question)
			if !lines.Scan() {
				return cmp.Or(lines.Err(), errors.New("the input has ended, so nothing was written"))
			}
			*c.value = strings.TrimSpace(lines.Text())
			err := c.check(*c.value)
			if *c.value == "" || err == nil {
				break
			}
			fmt.Fprintf(out, "The answer %v.\n", err)
		}
	}
	return nil
}

// choose asks for one of several options, and returns its index. ok is false unless somebody has answered.
func (p *production) choose(question string, options ...string) (index int, ok bool) {
	if p.answers == nil {
		return 0, false
	}
	fmt.Fprintln(p.questions, strings.Join(output.Wrap(output.OneLine(question), textWidth), "\n"))
	for i, option := range options {
		fmt.Fprintf(p.questions, "%3d  %s\n", i+1, output.OneLine(option))
	}
	for {
		fmt.Fprint(p.questions, "Which one? [1] ")
		if !p.answers.Scan() {
			return 0, false
		}
		n, err := strconv.Atoi(cmp.Or(strings.TrimSpace(p.answers.Text()), "1"))
		if err == nil && n >= 1 && n <= len(options) {
			return n - 1, true
		}
	}
}

// askIfNew asks the questions if the command runs on a terminal, for the first time, and without their flags.
func (in *initializer) askIfNew(cmd *cobra.Command) error {
	isOnTerminal := output.IsInteractive(cmd.InOrStdin(), cmd.OutOrStdout())
	if !in.isNew() || !isOnTerminal || in.hasChoices() {
		return nil
	}
	return in.ask(cmd.InOrStdin(), cmd.ErrOrStderr())
}

// setUpProduction creates the key, and writes the settings and Secrets for the user's choices.
// Without choices, a key file or a terminal it does nothing, because a script may create its own key.
func (in *initializer) setUpProduction(cmd *cobra.Command) error {
	if !in.hasChoices() && !in.isInteractive && in.keyFile == "" {
		return nil
	}
	w := workspaceOf(cmd)
	if err := in.ensureKey(w); err != nil {
		return err
	}
	if in.acmeEmail != "" {
		certificates := object.CertificatesSpec{Authority: letsEncrypt, Contact: in.acmeEmail, AcceptTerms: true}
		if _, err := in.setField(w.Err, "certificates", certificates); err != nil {
			return err
		}
	}
	if err := in.setUpAlerts(cmd.Context(), w); err != nil {
		return err
	}
	return in.setUpBackups(cmd.Context(), w)
}

func workspaceOf(cmd *cobra.Command) *secrets.Workspace {
	return &secrets.Workspace{In: cmd.InOrStdin(), Out: cmd.OutOrStdout(), Err: cmd.ErrOrStderr(), OmitsAdvice: true}
}

func (in *initializer) ensureKey(w *secrets.Workspace) error {
	if in.hasNewKey {
		return nil
	}
	usual, err := secrets.DefaultKeyFile(in.clusterName())
	if err != nil && in.keyFile == "" {
		return fmt.Errorf("choose a file for the key with --key-file: %w", err)
	}
	file := cmp.Or(in.keyFile, usual)
	in.hasNewKey, err = w.EnsureKey(in.dir, file)
	switch _, missing := os.Stat(file); {
	case in.hasNewKey:
		in.keyFile = file
	case err == nil && in.keyFile != "" && missing != nil:
		fmt.Fprintf(w.Err, "%s was not created, because the repository already has a key: use that one.\n", file)
		in.keyFile = ""
	}
	return err
}

func (in *initializer) setUpAlerts(ctx context.Context, w *secrets.Workspace) error {
	if in.alerts == "" {
		return nil
	}
	kind, address, _ := strings.Cut(in.alerts, "=")
	receivers := []object.AlertReceiver{{Type: kind, SecretRef: object.SecretKeyRef{Name: alertsSecret}}}
	isNew, err := in.setField(w.Err, "alerts", object.AlertsSpec{Receivers: receivers})
	if !isNew || err != nil {
		return err
	}
	secret := in.newSecret(alertsSecret)
	secret.Literals = []string{"url=" + address}
	return w.Create(ctx, secret)
}

func (in *initializer) setUpBackups(ctx context.Context, w *secrets.Workspace) error {
	if in.backups == "" {
		return nil
	}
	backups := map[string]any{"repository": in.backups, "schedule": hourly}
	secret := in.newSecret(backupSecret)
	secret.Prompts = restic.RequiredKeys(in.backups)
	if len(secret.Prompts) > 0 {
		backups["secretRef"] = map[string]string{"name": backupSecret, "namespace": "default"}
	}
	isNew, err := in.setField(w.Err, "backups", backups)
	if !isNew || err != nil || !in.isInteractive || !strings.HasPrefix(in.backups, "s3:") {
		return err // if a Secret is missing, a step says how to create it
	}
	return w.Create(ctx, secret)
}

func (in *initializer) newSecret(name string) secrets.Secret {
	return secrets.Secret{Name: name, Namespace: "default", File: filepath.Join(in.dir, name+".sops.yaml")}
}

// setField sets a field of spec in mainstay.yaml. It reports false, and says so, if the field already has a value.
func (in *initializer) setField(notes io.Writer, field string, value any) (isNew bool, err error) {
	before := len(in.added)
	if err := in.addSettings([]Setting{fieldSetting(field, value)}); err != nil {
		return false, err
	}
	if len(in.added) == before {
		fmt.Fprintf(notes, "Note: %s already has spec.%s. To change it, edit the file.\n", source.ClusterFile, field)
	}
	return len(in.added) > before, nil
}

// cluster returns the Cluster of the last load, or an empty one.
func (in *initializer) cluster() *object.Cluster {
	for _, d := range in.set.Survey.Objects {
		if cluster, ok := d.Object.(*object.Cluster); ok {
			return cluster
		}
	}
	return &object.Cluster{}
}

// backupSecretStep says how to create the Secret of the backup target. It returns "" if that is not in missing.
func (in *initializer) backupSecretStep(missing []string) string {
	backups := in.cluster().Spec.Backups
	if backups == nil || !slices.Contains(missing, "default/"+backupSecret) {
		return ""
	}
	command := "mainstay secret create " + backupSecret + " --file " + output.ShellWord(in.newSecret(backupSecret).File)
	for _, key := range restic.RequiredKeys(backups.Repository) {
		if strings.HasPrefix(backups.Repository, "sftp:") {
			command += " --from-file " + key + "=FILE"
		} else {
			command += " --from-stdin " + key
		}
	}
	return "Store the credentials of the backup target, and run this command again:\n" + command
}

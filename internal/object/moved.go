package object

import (
	"github.com/mainstay-cluster/mainstay/addon"
	"github.com/mainstay-cluster/mainstay/addon/certmanager/certapi"
	"github.com/mainstay-cluster/mainstay/addon/externalsecrets/esapi"
	"github.com/mainstay-cluster/mainstay/addon/traefik/traefikapi"
	"github.com/mainstay-cluster/mainstay/addon/vpa/vpaapi"
	"github.com/mainstay-cluster/mainstay/internal/display"
)

// These names have moved. They remain until their last users have followed.
type ACMEDNSProvider = certapi.ACMEDNSProvider
type ACMEIssuer = certapi.ACMEIssuer
type ACMEStatus = certapi.ACMEStatus
type AccountRef = esapi.AccountRef

const AnyContainer = vpaapi.AnyContainer

var AsIssuer = certapi.AsIssuer
var AsSecretStore = esapi.AsSecretStore

type CAIssuer = certapi.CAIssuer

const CAKey = certapi.CAKey

type CAProvider = esapi.CAProvider

var CertManagerVersion = certapi.Tool.Version

const CertificateKind = certapi.CertificateKind

type CertificateSubject = certapi.CertificateSubject

var Closest = display.Closest

type CloudflareProvider = certapi.CloudflareProvider
type ClusterIssuer = certapi.ClusterIssuer

const ClusterIssuerKind = certapi.ClusterIssuerKind
const ClusterIssuerNamespace = certapi.ClusterIssuerNamespace

type ClusterSecretStore = esapi.ClusterSecretStore

const ClusterSecretStoreKind = esapi.ClusterSecretStoreKind
const CombinedPEMKey = certapi.CombinedPEMKey
const ConditionIssuing = certapi.ConditionIssuing
const ConditionReady = addon.ConditionReady

type ContainerRecommendation = vpaapi.ContainerRecommendation
type ContainerResourcePolicy = vpaapi.ContainerResourcePolicy

const CreationNone = esapi.CreationNone
const CreationOwner = esapi.CreationOwner
const DERKey = certapi.DERKey

type DNS01Solver = certapi.DNS01Solver

const DefaultCertificateDuration = certapi.DefaultCertificateDuration
const DefaultRefreshInterval = esapi.DefaultRefreshInterval
const DeletionDelete = esapi.DeletionDelete
const DeletionRetain = esapi.DeletionRetain

type DigitalOceanProvider = certapi.DigitalOceanProvider

const EncodingPKCS8 = certapi.EncodingPKCS8

type EvictionRequirement = vpaapi.EvictionRequirement
type ExternalAccount = certapi.ExternalAccount
type ExternalSecret = esapi.ExternalSecret

const ExternalSecretAnnotation = esapi.ExternalSecretAnnotation

type ExternalSecretSpec = esapi.ExternalSecretSpec
type ExternalSecretStatus = esapi.ExternalSecretStatus

var ExternalSecretsVersion = esapi.Tool.Version
var FirstFew = display.FirstFew

const FormatCombinedPEM = certapi.FormatCombinedPEM
const FormatDER = certapi.FormatDER

type HTTP01Solver = certapi.HTTP01Solver
type IngressRoute = traefikapi.IngressRoute
type IngressRouteSpec = traefikapi.IngressRouteSpec

var IsFetched = esapi.IsFetched
var IsIssued = certapi.IsIssued
var IsKeyUsage = certapi.IsKeyUsage

const IssuedAnnotation = certapi.IssuedAnnotation

type Issuer = certapi.Issuer

const IssuerKind = certapi.IssuerKind

type IssuerRef = certapi.IssuerRef
type IssuerSecret = certapi.IssuerSecret
type IssuerSpec = certapi.IssuerSpec
type IssuerStatus = certapi.IssuerStatus

const KeyECDSA = certapi.KeyECDSA
const KeyEd25519 = certapi.KeyEd25519
const KeyRSA = certapi.KeyRSA

type KeyRef = certapi.KeyRef
type KeyRegexp = esapi.KeyRegexp
type KeyRewrite = esapi.KeyRewrite
type KeyTransform = esapi.KeyTransform
type ManagedCertificate = certapi.ManagedCertificate
type ManagedCertificateSpec = certapi.ManagedCertificateSpec
type ManagedCertificateStatus = certapi.ManagedCertificateStatus

const MaxIssuerDepth = certapi.MaxIssuerDepth

type Middleware = traefikapi.Middleware

const ModeAuto = vpaapi.ModeAuto
const ModeInPlace = vpaapi.ModeInPlace
const ModeInPlaceOrRecreate = vpaapi.ModeInPlaceOrRecreate
const ModeInitial = vpaapi.ModeInitial
const ModeOff = vpaapi.ModeOff
const ModeRecreate = vpaapi.ModeRecreate
const NoPodsMatched = vpaapi.NoPodsMatched
const OldTraefikGroup = traefikapi.OldGroup

var OneLine = display.OneLine

type OutputFormat = certapi.OutputFormat
type PodRecommendation = vpaapi.PodRecommendation
type PodResourcePolicy = vpaapi.PodResourcePolicy
type PodUpdatePolicy = vpaapi.PodUpdatePolicy

var Printable = display.Printable

type PrivateKeySpec = certapi.PrivateKeySpec
type RFC2136Provider = certapi.RFC2136Provider

const ReasonNoTarget = esapi.ReasonNoTarget
const ReasonSecretDeclared = esapi.ReasonSecretDeclared
const ReasonSecretDeleted = esapi.ReasonSecretDeleted
const ReasonSecretError = esapi.ReasonSecretError
const ReasonSecretSynced = esapi.ReasonSecretSynced
const RecommendationProvided = vpaapi.RecommendationProvided

type RecommenderName = vpaapi.RecommenderName

const RefreshCreatedOnce = esapi.RefreshCreatedOnce
const RefreshOnChange = esapi.RefreshOnChange
const RefreshPeriodic = esapi.RefreshPeriodic

type RemoteFind = esapi.RemoteFind
type RemoteName = esapi.RemoteName
type RemoteRef = esapi.RemoteRef
type RemoteValue = esapi.RemoteValue
type RemoteValues = esapi.RemoteValues

const RequestsOnly = vpaapi.RequestsOnly
const RotationAlways = certapi.RotationAlways
const RotationNever = certapi.RotationNever

type Route53Provider = certapi.Route53Provider
type SecretProvider = esapi.SecretProvider
type SecretStore = esapi.SecretStore

const SecretStoreKind = esapi.SecretStoreKind

type SecretStoreRef = esapi.SecretStoreRef
type SecretStoreSpec = esapi.SecretStoreSpec
type SecretStoreStatus = esapi.SecretStoreStatus
type SecretTarget = esapi.SecretTarget
type SecretTemplate = esapi.SecretTemplate
type SecretTemplateMetadata = addon.SecretTemplateMetadata
type SelfSignedIssuer = certapi.SelfSignedIssuer

var Shorten = display.Shorten

type Solver = certapi.Solver
type SolverSelector = certapi.SolverSelector
type StoreCondition = esapi.StoreCondition
type StoreReference = esapi.StoreReference
type TLSOption = traefikapi.TLSOption
type TLSOptionSpec = traefikapi.TLSOptionSpec
type TLSStore = traefikapi.TLSStore
type TLSStoreSecret = traefikapi.TLSStoreSecret
type TLSStoreSpec = traefikapi.TLSStoreSpec

const TargetHigherThanRequests = vpaapi.TargetHigherThanRequests
const TemplateMerge = esapi.TemplateMerge
const TraefikDefault = traefikapi.TraefikDefault

type TraefikRoute = traefikapi.TraefikRoute
type TraefikService = traefikapi.TraefikService
type TraefikTLS = traefikapi.TraefikTLS

var TraefikVersion = traefikapi.Tool.Version

const UpdateBlocked = vpaapi.UpdateBlocked

type VaultAppRole = esapi.VaultAppRole
type VaultAuth = esapi.VaultAuth
type VaultKubernetes = esapi.VaultKubernetes
type VaultProvider = esapi.VaultProvider

var VerticalAutoscalingVersion = vpaapi.Tool.Version

type VerticalPodAutoscaler = vpaapi.VerticalPodAutoscaler
type VerticalPodAutoscalerSpec = vpaapi.VerticalPodAutoscalerSpec
type VerticalPodAutoscalerStatus = vpaapi.VerticalPodAutoscalerStatus
type WebhookProvider = esapi.WebhookProvider
type WebhookResult = esapi.WebhookResult
type WebhookSecret = esapi.WebhookSecret

const WebhookSecretLabel = esapi.WebhookSecretLabel

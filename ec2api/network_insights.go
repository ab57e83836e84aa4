package ec2api

import (
	"cmp"
	"context"
	"net/netip"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/ec2/reachability"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

const (
	// maxInsightsPage is the size of a page of paths or analyses, even without MaxResults.
	maxInsightsPage = 100
	// maxFilterARNs limits FilterInArns and FilterOutArns.
	maxFilterARNs = 20
)

// insightsCodec converts an account's Reachability Analyzer paths and analyses to and from their API types.
type insightsCodec struct {
	server  *Server
	account string
	err     error // first decoding error
}

func (s *Server) insights(c *Call) *insightsCodec {
	return &insightsCodec{server: s, account: c.Account()}
}

// arn returns the ARN for a resource ID, or "" if the ID is of no known kind.
func (x *insightsCodec) arn(id string) string {
	kind, _ := ids.KindOf(id)
	if kind == "" {
		return ""
	}
	return x.server.cfg.Policy.ARN(x.account, kind.Names().Type, id)
}

// id returns the resource ID if text is an ARN in this account. Otherwise it returns text unchanged.
func (x *insightsCodec) id(text string) string {
	if _, id, _ := strings.Cut(text, "/"); x.arn(id) == text {
		return id
	}
	return text
}

// refuse records an invalid parameter in x.err, unless an error is already recorded.
func (x *insightsCodec) refuse(param, value string) {
	x.err = cmp.Or[error](x.err, queryerr.New(queryerr.InvalidParameterValue,
		"Value (%s) for parameter %s is invalid.", errs.Clip(value), param))
}

func (x *insightsCodec) decodeARNs(param string, arns []string) (all []string) {
	for k, arn := range arns {
		// An unchanged value was not an ARN in this account.
		if all = append(all, x.id(arn)); all[k] == arn || k >= maxFilterARNs {
			x.refuse(param, arn)
		}
	}
	return all
}

func (x *insightsCodec) decodeAddress(param string, text *string) netip.Addr {
	a, err := netip.ParseAddr(opt.Value(text))
	if text != nil && (err != nil || !a.Is4()) {
		x.refuse(param, *text)
	}
	return a
}

func (x *insightsCodec) decodeFilter(param string, in model.PathRequestFilter) reachability.Filter {
	ports := func(r *model.RequestFilterPortRange) *reachability.PortRange {
		if r == nil {
			return nil
		}
		return &reachability.PortRange{From: opt.Value(r.FromPort), To: *cmp.Or(r.ToPort, new(65535))}
	}
	return reachability.Filter{
		Src:      x.decodeAddress(param+".SourceAddress", in.SourceAddress),
		Dst:      x.decodeAddress(param+".DestinationAddress", in.DestinationAddress),
		SrcPorts: ports(in.SourcePortRange), DstPorts: ports(in.DestinationPortRange),
	}
}

// createNetworkInsightsPath stores a path for Reachability Analyzer to analyze.
func (s *Server) createNetworkInsightsPath(
	ctx context.Context, c *Call, in *model.CreateNetworkInsightsPathRequest,
) (_ *model.CreateNetworkInsightsPathResult, err error) {
	x := s.insights(c)
	// Query is package reachability's name for a network insights path.
	q := &reachability.Query{
		Source: x.id(*in.Source), Destination: x.id(opt.Value(in.Destination)), Port: in.DestinationPort,
		Protocol:      map[string]int{"tcp": network.TCP, "udp": network.UDP}[strings.ToLower(*in.Protocol)],
		SourceIP:      x.decodeAddress("SourceIp", in.SourceIp),
		DestinationIP: x.decodeAddress("DestinationIp", in.DestinationIp),
		AtSource:      x.decodeFilter("FilterAtSource", opt.Value(in.FilterAtSource)),
		AtDestination: x.decodeFilter("FilterAtDestination", opt.Value(in.FilterAtDestination)),
	}
	if q.Tags, err = newTags(ctx, in.TagSpecifications, "network-insights-path"); err != nil || x.err != nil {
		return nil, cmp.Or(err, x.err)
	}
	if q, err = s.cfg.Reachability.CreateQuery(ctx, c.Account(), *q, c.Token()); err != nil {
		return nil, err
	}
	return &model.CreateNetworkInsightsPathResult{NetworkInsightsPath: new(x.encodeQuery(q))}, nil
}

// startNetworkInsightsAnalysis analyzes a path. The analysis is complete in the response.
func (s *Server) startNetworkInsightsAnalysis(
	ctx context.Context, c *Call, in *model.StartNetworkInsightsAnalysisRequest,
) (_ *model.StartNetworkInsightsAnalysisResult, err error) {
	x := s.insights(c)
	a := &reachability.Analysis{Query: *in.NetworkInsightsPathId,
		Through: x.decodeARNs("FilterInArn", in.FilterInArns), Avoiding: x.decodeARNs("FilterOutArn", in.FilterOutArns)}
	if a.Tags, err = newTags(ctx, in.TagSpecifications, "network-insights-analysis"); err != nil || x.err != nil {
		return nil, cmp.Or(err, x.err)
	}
	if a, err = s.cfg.Reachability.Analyze(ctx, c.Account(), *a, c.Token()); err != nil {
		return nil, err
	}
	return &model.StartNetworkInsightsAnalysisResult{NetworkInsightsAnalysis: new(x.encodeAnalysis(a))}, nil
}

// deleteNetworkInsightsPath deletes a path that has no analyses.
func (s *Server) deleteNetworkInsightsPath(
	ctx context.Context, c *Call, in *model.DeleteNetworkInsightsPathRequest,
) (*model.DeleteNetworkInsightsPathResult, error) {
	err := s.cfg.Reachability.DeleteQuery(ctx, c.Account(), *in.NetworkInsightsPathId)
	return &model.DeleteNetworkInsightsPathResult{NetworkInsightsPathId: in.NetworkInsightsPathId}, err
}

// deleteNetworkInsightsAnalysis deletes an analysis.
func (s *Server) deleteNetworkInsightsAnalysis(
	ctx context.Context, c *Call, in *model.DeleteNetworkInsightsAnalysisRequest,
) (*model.DeleteNetworkInsightsAnalysisResult, error) {
	err := s.cfg.Reachability.DeleteAnalysis(ctx, c.Account(), *in.NetworkInsightsAnalysisId)
	return &model.DeleteNetworkInsightsAnalysisResult{NetworkInsightsAnalysisId: in.NetworkInsightsAnalysisId}, err
}

// insightsTable is the part of reachability.Table that listings use.
type insightsTable[R any] interface {
	Get(ctx context.Context, account, id string) (*R, error)
	Walk(ctx context.Context, account, after string, yield func(*R) bool) error
}

// insightsPage returns the requested page of l, using table as its source.
func insightsPage[R, T any](
	ctx context.Context, c *Call, l listing[T], table insightsTable[R], encode func(*R) T,
) ([]T, *string, error) {
	if len(l.asked) > maxInsightsPage {
		return nil, nil, queryerr.New(queryerr.InvalidParameterValue, "At most %d IDs are allowed.", maxInsightsPage)
	}
	c.common.MaxResults = cmp.Or(c.common.MaxResults, new(maxInsightsPage))
	l.source = &source[T]{
		walk: func(after string, yield func(T) bool) error {
			return table.Walk(ctx, c.Account(), after, func(r *R) bool { return yield(encode(r)) })
		},
		find: func(list []string, yield func(T) bool) error {
			for _, id := range list {
				if r, err := table.Get(ctx, c.Account(), id); err != nil || !yield(encode(r)) {
					return err
				}
			}
			return nil
		},
	}
	return l.page(c)
}

var insightsPathFilters = filter.Set[model.NetworkInsightsPath]{
	Fields: filter.Fields[model.NetworkInsightsPath](filterNames("DescribeNetworkInsightsPaths"), nil),
	Tags:   func(x *model.NetworkInsightsPath) map[string]string { return tagMap(x.Tags) },
}

// describeNetworkInsightsPaths lists paths.
func (s *Server) describeNetworkInsightsPaths(
	ctx context.Context, c *Call, in *model.DescribeNetworkInsightsPathsRequest,
) (*model.DescribeNetworkInsightsPathsResult, error) {
	page, next, err := insightsPage(ctx, c, listing[model.NetworkInsightsPath]{
		kind: ids.InsightsPath, asked: in.NetworkInsightsPathIds, filters: insightsPathFilters,
		id: func(x *model.NetworkInsightsPath) string { return *x.NetworkInsightsPathId },
	}, s.cfg.Reachability.Queries, s.insights(c).encodeQuery)
	return &model.DescribeNetworkInsightsPathsResult{NetworkInsightsPaths: page, NextToken: next}, err
}

var analysisFilters = filter.Set[model.NetworkInsightsAnalysis]{
	Fields: filter.Fields[model.NetworkInsightsAnalysis](filterNames("DescribeNetworkInsightsAnalyses"),
		map[string]string{"path-found": "NetworkPathFound"}),
	Tags: func(x *model.NetworkInsightsAnalysis) map[string]string { return tagMap(x.Tags) },
}

// describeNetworkInsightsAnalyses lists analyses.
func (s *Server) describeNetworkInsightsAnalyses(
	ctx context.Context, c *Call, in *model.DescribeNetworkInsightsAnalysesRequest,
) (*model.DescribeNetworkInsightsAnalysesResult, error) {
	path := in.NetworkInsightsPathId
	if path != nil {
		if _, err := s.cfg.Reachability.Queries.Get(ctx, c.Account(), *path); err != nil {
			return nil, err
		}
	}
	page, next, err := insightsPage(ctx, c, listing[model.NetworkInsightsAnalysis]{
		kind: ids.InsightsAnalysis, asked: in.NetworkInsightsAnalysisIds, filters: analysisFilters,
		id: func(x *model.NetworkInsightsAnalysis) string { return *x.NetworkInsightsAnalysisId },
		hidden: func(x *model.NetworkInsightsAnalysis) bool {
			// Omit analyses of other paths, and those that started outside the requested time range.
			return path != nil && *path != *x.NetworkInsightsPathId ||
				x.StartDate.Before(opt.Value(in.AnalysisStartTime)) ||
				in.AnalysisEndTime != nil && x.StartDate.After(*in.AnalysisEndTime)
		},
	}, s.cfg.Reachability.Analyses, s.insights(c).encodeAnalysis)
	return &model.DescribeNetworkInsightsAnalysesResult{NetworkInsightsAnalyses: page, NextToken: next}, err
}

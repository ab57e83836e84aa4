sceptre() { "$CACHE/sceptre/bin/sceptre" "$@"; }
mkdir config
ln -s examples/stack templates
printf 'project_code: shop\nregion: %s\ntemplate_bucket_name: templates\n' "$AWS_REGION" >config/config.yaml
for release in 1 2 2; do
	echo "{stack_name: web, template: {path: web.yaml}, parameters: {Image: $image, Release: '$release'}}" >config/web.yaml
	sceptre launch --yes web.yaml
done
events | grep 'Rolling update initiated'
sceptre list outputs web.yaml | grep http://
sceptre drift detect web.yaml | grep IN_SYNC
sceptre delete --yes web.yaml
nothing_left

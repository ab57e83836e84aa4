import java.util.Map;
import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.services.sqs.SqsClient;
import software.amazon.awssdk.services.sqs.model.MessageAttributeValue;

/** The SDK throws if the MD5 of a body or of attributes is not the one that it computes. */
class Digests {
  public static void main(String[] args) {
    var sqs = SqsClient.builder().endpointOverride(java.net.URI.create(System.getenv("AWS_ENDPOINT_URL"))).build();
    var url = sqs.createQueue(r -> r.queueName("work")).queueUrl();
    var attributes = Map.of(
        "text", MessageAttributeValue.builder().dataType("String.name").stringValue("\u00e4\u20ac").build(),
        "Price", MessageAttributeValue.builder().dataType("Number").stringValue("1.50").build(),
        "bytes", MessageAttributeValue.builder().dataType("Binary")
            .binaryValue(SdkBytes.fromByteArray(new byte[] {0, -1})).build());
    sqs.sendMessage(r -> r.queueUrl(url).messageBody("\u00fc\r\n").messageAttributes(attributes));
    sqs.sendMessageBatch(r -> r.queueUrl(url).entries(e -> e.id("a").messageBody("b").messageAttributes(attributes)));
    Map.of("All", 3, "text", 1).forEach((names, count) -> {
      var message = sqs.receiveMessage(r -> r.queueUrl(url).messageAttributeNames(names)).messages().get(0);
      if (message.messageAttributes().size() != count) throw new AssertionError(message);
      sqs.deleteMessage(r -> r.queueUrl(url).receiptHandle(message.receiptHandle()));
    });
  }
}
